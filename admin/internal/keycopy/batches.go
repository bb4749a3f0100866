package keycopy

import (
	"cmp"
	"context"

	"github.com/slotmesh/slotmesh/admin/internal/link"
)

// This file divides the keys of an import into batches whose values both sides can send without an eviction.

// A sizedKey is a key with what the server tells about it without sending its value.
type sizedKey struct {
	name string
	kind string // the reply to TYPE; "" if it is unknown
	size int64  // an estimate in bytes; -1 if it is unknown
}

// measure asks for the sizes of keys, and optionally for their types. A server may refuse to tell them.
func (s Store) measure(ctx context.Context, names []string, withTypes bool) ([]sizedKey, error) {
	var cmds []link.Cmd
	for _, name := range names {
		cmds = append(cmds, link.Cmd{"MEMORY", "USAGE", name, "SAMPLES", 200})
	}
	for i := 0; withTypes && i < len(names); i++ {
		cmds = append(cmds, link.Cmd{"TYPE", names[i]})
	}
	results, err := s.run(ctx, cmds)
	if err != nil && !unavailable(err) {
		return nil, err
	}
	keys := make([]sizedKey, len(names))
	for i, name := range names {
		keys[i] = sizedKey{name: name, size: -1}
		if err != nil {
			continue
		}
		keys[i].size, _ = results[i].Int64()
		if withTypes {
			keys[i].kind, _ = results[len(names)+i].Text()
		}
	}
	return keys, nil
}

// scanSized passes the matching keys of the source to f, in batches.
func (im *Import) scanSized(ctx context.Context, f func(keys []string) error) error {
	return im.Source.scan(ctx, im.Match, im.SourceGauge.scanCount(), func(names []string) error {
		keys, err := im.Source.measure(ctx, names, false)
		if err != nil {
			return err
		}
		return im.inSizedBatches(ctx, keys, f)
	})
}

func (im *Import) inSizedBatches(ctx context.Context, keys []sizedKey, f func(keys []string) error) error {
	for len(keys) > 0 {
		if err := cmp.Or(im.SourceGauge.poll(ctx), im.Gauge.poll(ctx)); err != nil {
			return err
		}
		atSource, _ := im.SourceGauge.readLimits()
		atTarget, single := im.Gauge.readLimits()
		names := make([]string, leading(len(keys), min(atSource, atTarget), func(i int) int64 {
			if keys[i].size < 0 {
				return cmp.Or(im.usualSize, batchBytes)
			}
			return keys[i].size
		}))
		for i := range names {
			names[i] = keys[i].name
		}
		// A key that exceeds a limit is alone in its batch.
		if err := im.SourceGauge.checkReadable(names[0], keys[0].size); err != nil {
			return err
		}
		if keys[0].size > single { // the target sends its value too, if it has one
			copies, err := im.measure(ctx, names, false)
			if err != nil {
				return err
			}
			if err := im.Gauge.checkReadable(names[0], copies[0].size); err != nil {
				return err
			}
		}
		if err := f(names); err != nil {
			return err
		}
		keys = keys[len(names):]
	}
	return nil
}

// readSource reads values of the source, and learns from them how large the next ones might be. That estimate falls
// slowly, so that batches of unknown sizes begin with one key, and at most double.
func (im *Import) readSource(ctx context.Context, keys []string) (states []state, size int, err error) {
	states, size, err = im.Source.read(ctx, keys)
	im.usualSize = max(1, cmp.Or(im.usualSize, batchBytes)/2)
	for _, s := range states {
		im.usualSize = max(im.usualSize, int64(len(s.payload)))
	}
	return states, size, err
}
