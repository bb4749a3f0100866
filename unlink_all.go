package slotmesh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// UnlinkAll deletes the keys that [Client.ScanAll] returns for the same pattern and options, and returns their number. It
// refuses an empty pattern: pass "*" to delete all keys. It holds two pages of the scan in memory, and scans the masters,
// whatever ReadFrom is.
//
// It is not atomic. A key that exists during the whole call is deleted, even if slots move or masters fail meanwhile. A key that is
// written meanwhile can remain. After an error, some keys can remain too, and it is safe to call UnlinkAll again.
//
// The number counts the deletions that a server has confirmed, also with an error. If a reply is lost, UnlinkAll deletes these keys again,
// so the number can be too low.
//
// Hooks see each page as a SCAN command and an UNLINK command. A hook that adds a prefix must add it to both, because UnlinkAll
// fails at a key that the scan has not found. The hook need not remove the prefix from the result of SCAN.
func (c *Client) UnlinkAll(ctx context.Context, match string, opts ...ScanOption) (int64, error) {
	o, err := scanOptionsOf(ctx, opts)
	if err != nil {
		return 0, fmt.Errorf("slotmesh: UnlinkAll: %w", err)
	}
	if match == "" {
		return 0, errors.New(`slotmesh: UnlinkAll: empty pattern: pass "*" to delete all keys`)
	}
	u := &unlinker{client: c, scanned: make(map[string]bool), found: make(map[string]bool)}
	err = u.run(WithReadFrom(ctx, ReadMaster), o, match) // a replica may lack the latest keys
	if err != nil && u.mayHaveDeleted.Load() && OutcomeOf(err) != Unknown {
		err = &Error{Op: "unlink", Slot: routing.AnySlot, Outcome: Unknown, Err: err} // as for any call that has run in part
	}
	return u.deleted.Load(), err
}

// An unlinker comes after the hooks in one call of UnlinkAll. There it sees the names that the servers have for the keys, and it lets
// no other name be deleted.
type unlinker struct {
	client         *Client
	deleted        atomic.Int64
	mayHaveDeleted atomic.Bool // `deleted` lacks the deletions whose replies were lost

	mu       sync.Mutex      // a hook may call `next` on another goroutine
	scanned  map[string]bool // the keys of the page that is being read, as the servers have returned them
	found    map[string]bool // the same for the current page, which is the next to be deleted
	returned []string        // the keys of the current page, as the hooks have returned them
}

var errNotScanned = errors.New("slotmesh: UnlinkAll: a key of UNLINK is none that SCAN has found: a hook must give both commands the same prefix")

// run deletes each page after it has read the next one. A cursor of Kvrocks names the last key of its page, and skips
// another key if that one is gone.
func (u *unlinker) run(ctx context.Context, o *scanOptions, match string) error {
	process := u.client.hooks.around(u.process, u.client.routePipeline).process
	var current []string
	for next, err := range o.pages(ctx, match, process) {
		if err != nil {
			return err
		}
		if err := unlinkPage(ctx, current, process); err != nil {
			return err
		}
		current = next
		u.turnPage(current)
	}
	return unlinkPage(ctx, current, process)
}

// unlinkPage passes the deletion of the keys through the hooks.
func unlinkPage(ctx context.Context, keys []string, process redis.ProcessHook) error {
	if len(keys) == 0 {
		return nil
	}
	args := append(make([]any, 0, 1+len(keys)), "unlink")
	for _, key := range keys {
		args = append(args, key)
	}
	return process(ctx, redis.NewIntCmd(ctx, args...))
}

// turnPage makes the page that was read last the current one.
func (u *unlinker) turnPage(returned []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	clear(u.found)
	u.found, u.scanned, u.returned = u.scanned, u.found, returned
}

// process sends a command that has passed the hooks.
func (u *unlinker) process(ctx context.Context, cmd redis.Cmder) error {
	if cmd.Name() == "unlink" {
		err := u.unlink(ctx, cmd)
		cmd.SetErr(err)
		return err
	}
	err := u.client.route(ctx, cmd)
	if scan, ok := cmd.(*redis.ScanCmd); ok && err == nil && cmd.Name() == "scan" {
		keys, _ := scan.Val()
		u.mu.Lock()
		defer u.mu.Unlock()
		for _, key := range keys {
			u.scanned[key] = true
		}
	}
	return err
}

func (u *unlinker) unlink(ctx context.Context, cmd redis.Cmder) error {
	keys, err := u.keysOf(cmd.Args()[1:])
	if err != nil || len(keys) == 0 {
		return err
	}
	results, err := batch.Unlink(Idempotent(ctx), u.client.router, keys)
	if results == nil {
		return err
	}
	u.deleted.Add(results.Count())
	if OutcomeOf(err) != NotExecuted {
		u.mayHaveDeleted.Store(true)
	}
	if count, ok := cmd.(*redis.IntCmd); ok {
		count.SetVal(results.Count())
	}
	return err
}

// keysOf returns the keys to delete for the arguments of UNLINK.
func (u *unlinker) keysOf(args []any) (keys []string, err error) {
	keys = make([]string, len(args))
	for i, arg := range args {
		if keys[i], err = command.ArgText(arg); err != nil {
			return nil, err
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.hasFound(keys):
		return keys, nil
	case u.hasFound(u.returned) && slices.EqualFunc(keys, u.returned, hasPrefixTwice):
		return u.returned, nil // a hook has left its prefix in the result of SCAN, and has now added it a second time
	default:
		return nil, errNotScanned
	}
}

// hasPrefixTwice reports whether `sent` is `key` with a prefix that `key` has already. If it lacks that prefix, it is not the hook's key.
func hasPrefixTwice(sent, key string) bool {
	prefix, ok := strings.CutSuffix(sent, key)
	return ok && strings.HasPrefix(key, prefix)
}

// hasFound reports whether the servers have returned all the keys for the current page. u.mu must be locked.
func (u *unlinker) hasFound(keys []string) bool {
	return !slices.ContainsFunc(keys, func(key string) bool { return !u.found[key] })
}
