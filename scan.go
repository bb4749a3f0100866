package slotmesh

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/slotscan"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// ScanOption changes how ScanAll and UnlinkAll work.
type ScanOption func(*scanOptions)

type scanOptions struct {
	keyType string
	count   int
	rate    int
}

// WithKeyType makes ScanAll return only keys of one type. Use a name that TYPE returns, such as "hash" or "string".
func WithKeyType(name string) ScanOption {
	return func(o *scanOptions) { o.keyType = strings.Clone(name) }
}

// WithScanCount sets the greatest COUNT of a SCAN. The default is 10,000.
//
// It also limits memory. ScanAll reads all masters at once, and lowers the COUNT so that together they return roughly this many
// keys at most, or 10,000 if that is more. ScanAll can exceed this number, especially while slots move.
func WithScanCount(keys int) ScanOption { return func(o *scanOptions) { o.count = keys } }

// WithScanRate limits how many keys ScanAll reads per second in the whole cluster, including keys that do not
// match the pattern. The default, 0, means no limit.
func WithScanRate(keysPerSecond int) ScanOption {
	return func(o *scanOptions) { o.rate = keysPerSecond }
}

const defaultScanCount = 10_000

// ScanAll returns an iterator over all keys of the cluster that match the pattern. The pattern is the same as for KEYS,
// and "" matches all keys.
//
// A key that exists during the whole scan is returned at least once, even if slots move or masters fail meanwhile.
// Keys come in no particular order, and can repeat. Those that are created, deleted or renamed meanwhile can be missing, and
// expired ones are left out.
//
// Each page comes from all masters at once, and hooks see it as one SCAN command. Nothing is sent while the body of your loop runs.
// [WithScanCount] limits the memory of a scan, and [WithScanRate] its load.
//
// If the scan fails, the iterator returns an empty key with the error, and ends.
//
// See https://github.com/slotmesh/slotmesh/blob/main/docs/reference/commands.md#read-all-keys.
func (c *Client) ScanAll(ctx context.Context, match string, opts ...ScanOption) iter.Seq2[string, error] {
	match = strings.Clone(match)
	o, invalid := scanOptionsOf(ctx, opts)
	return func(yield func(string, error) bool) {
		if invalid != nil {
			yield("", fmt.Errorf("slotmesh: ScanAll: %w", invalid))
			return
		}
		for keys, err := range o.pages(ctx, match, c.Process) {
			if err != nil {
				yield("", err)
				return
			}
			for _, key := range keys {
				if !yield(key, nil) {
					return
				}
			}
		}
	}
}

// pages runs a scan with the function `process`, and returns the keys of each page. It ends after an error.
func (o *scanOptions) pages(ctx context.Context, match string, process redis.ProcessHook) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		iteration := &slotscan.Iteration{PageKeys: o.paced(defaultScanCount)}
		marked := marks.With(ctx, func(m *marks.Marks) { m.Iteration = iteration })
		for position := uint64(0); ; {
			begun := time.Now()
			iteration.Turn(position)
			cmd := redis.NewScanCmd(marked, nil, o.args(position, match)...)
			if err := process(marked, cmd); err != nil {
				yield(nil, err)
				return
			}
			keys, next := cmd.Val()
			if !yield(keys, nil) || next == 0 {
				return
			}
			position = next
			if o.rate > 0 {
				read, ok := iteration.Read()
				if !ok { // a hook has replaced the context
					read = o.paced(o.count)
				}
				pause := time.Duration(read)*time.Second/time.Duration(o.rate) - time.Since(begun)
				if err := sleep.For(ctx, pause); err != nil {
					yield(nil, err)
					return
				}
			}
		}
	}
}

// args returns the arguments of SCAN for one page, in the form that hooks know from the method ScanType.
func (o *scanOptions) args(position uint64, match string) []any {
	args := []any{"scan", position}
	if match != "" {
		args = append(args, "match", match)
	}
	args = append(args, "count", int64(o.paced(o.count)))
	if o.keyType != "" {
		args = append(args, "type", o.keyType)
	}
	return args
}

// paced limits a number of keys to read at once. With WithScanRate, a page has at most a tenth of the keys of
// one second. Small pages spread the load on the nodes evenly over time.
func (o *scanOptions) paced(keys int) int {
	if o.rate == 0 {
		return keys
	}
	return min(keys, 1+o.rate/10)
}

func scanOptionsOf(ctx context.Context, opts []ScanOption) (*scanOptions, error) {
	o := &scanOptions{count: defaultScanCount}
	for _, opt := range opts {
		if opt == nil {
			return nil, errors.New("nil option")
		}
		opt(o)
	}
	switch {
	case ctx == nil:
		return nil, errors.New("nil context")
	case o.count < 1:
		return nil, errors.New("WithScanCount needs a positive number")
	case o.rate < 0:
		return nil, errors.New("WithScanRate needs a positive number, or 0 for no limit")
	}
	return o, nil
}
