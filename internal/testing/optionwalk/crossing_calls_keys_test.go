//go:build integration

package optionwalk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// This file has the calls with keys in several slots, and those that cache rows of a database.

// A multiKey sends the commands for many keys: with package batch if it has a strategy, and otherwise with the client's methods.
// go-redis gets a pipeline with a command for each key.
type multiKey struct {
	*worker
	strategy batch.Option
}

// scattered has keys of all shards. One is missing, and one comes twice.
var scattered = slices.Concat(fixedKeys[4:], []string{near + "missing", fixedKeys[4]})

func manyKeys(name, covers string, strategy batch.Option) []*call {
	row := func(command string, do func(m multiKey, ctx context.Context) error) *call {
		return &call{
			name: name + "-" + command, covers: covers, notBridge: strategy != nil,
			do: func(ctx context.Context, w *worker) error { return do(multiKey{w, strategy}, ctx) },
		}
	}
	return []*call{row("MGET", multiKey.readScattered), row("EXISTS", multiKey.countScattered), row("MSET", multiKey.setAndGet), row("DEL", multiKey.deleteAndSet)}
}

func (m multiKey) readScattered(ctx context.Context) error {
	want := slices.Clone(scattered)
	want[len(want)-2] = ""
	return m.expectValues(ctx, scattered, want)
}

func (m multiKey) countScattered(ctx context.Context) error {
	n, err := m.count(ctx, scattered, redis.Cmdable.Exists, batch.Exists)
	return expect(n, int64(len(scattered)-1), err)
}

func (m multiKey) setAndGet(ctx context.Context) error {
	keys, value := m.keys(), fmt.Sprint(m.turn)
	if err := m.wrote(m.set(ctx, keys, value)); err != nil || !m.knowsState() {
		return err
	}
	return m.expectValues(m.fresh(ctx), keys, slices.Repeat([]string{value}, len(keys)))
}

// deleteAndSet deletes what its last call has set, so that an idle client begins with the deletion.
func (m multiKey) deleteAndSet(ctx context.Context) error {
	keys, exist := m.keys(), m.hasSucceeded && m.knowsState()
	n, err := m.count(ctx, keys, redis.Cmdable.Del, batch.Del)
	if err != nil {
		return m.wrote(err)
	}
	if exist && n != int64(len(keys)) {
		return expect(n, int64(len(keys)), nil)
	}
	return m.wrote(m.set(ctx, keys, "v"))
}

// keys returns keys of the worker: two in the slot that moves, and one in another shard.
func (w *worker) keys() []string { return []string{w.key, far + w.key, w.key + ":2"} }

// expectValues also checks the values of a call of which other keys have failed.
func (m multiKey) expectValues(ctx context.Context, keys, want []string) error {
	got, err := m.get(ctx, keys)
	if partial, ok := errors.AsType[*batch.PartialError](err); ok && len(got) == len(keys) {
		for _, failed := range partial.Failed {
			got[failed.Index] = want[failed.Index]
		}
	} else if err != nil {
		return err
	}
	if wrong := expect(fmt.Sprint(got), fmt.Sprint(want), nil); wrong != nil {
		return wrong
	}
	return err
}

func (m multiKey) get(ctx context.Context, keys []string) (values []string, _ error) {
	switch {
	case m.control:
		cmds, err := m.keyByKey(ctx, keys, func(p redis.Pipeliner, key string) { p.Get(ctx, key) })
		for _, cmd := range cmds {
			values = append(values, cmd.(*redis.StringCmd).Val())
		}
		return values, err
	case m.strategy != nil:
		all, err := batch.MGet(ctx, m.own(), keys, m.strategy)
		for _, value := range all.All() {
			values = append(values, value.Data)
		}
		return values, err
	default:
		all, err := m.client().MGet(ctx, keys...).Result()
		for _, value := range all {
			text, _ := value.(string)
			values = append(values, text)
		}
		return values, err
	}
}

func (m multiKey) set(ctx context.Context, keys []string, value string) (err error) {
	var pairs []batch.Pair
	var args []string
	for _, key := range keys {
		pairs, args = append(pairs, batch.Pair{Key: key, Value: value}), append(args, key, value)
	}
	switch {
	case m.control:
		_, err = m.keyByKey(ctx, keys, func(p redis.Pipeliner, key string) { p.Set(ctx, key, value, 0) })
	case m.strategy != nil:
		_, err = batch.MSet(ctx, m.own(), pairs, m.strategy)
	default:
		err = m.client().MSet(ctx, args).Err()
	}
	return err
}

// count runs DEL or EXISTS.
func (m multiKey) count(
	ctx context.Context, keys []string,
	method func(redis.Cmdable, context.Context, ...string) *redis.IntCmd,
	function func(context.Context, batch.Executor, []string, ...batch.Option) (*batch.Results, error),
) (n int64, _ error) {
	switch {
	case m.control:
		cmds, err := m.keyByKey(ctx, keys, func(p redis.Pipeliner, key string) { method(p, ctx, key) })
		for _, cmd := range cmds {
			n += cmd.(*redis.IntCmd).Val()
		}
		return n, err
	case m.strategy != nil:
		results, err := function(ctx, m.own(), keys, m.strategy)
		return results.Count(), err
	default:
		return method(m.client(), ctx, keys...).Result()
	}
}

func (m multiKey) keyByKey(ctx context.Context, keys []string, queue func(p redis.Pipeliner, key string)) ([]redis.Cmder, error) {
	p := m.client().Pipeline()
	for _, key := range keys {
		queue(p, key)
	}
	cmds, err := p.Exec(ctx)
	for _, cmd := range cmds { // with go-redis, a missing key hides a later failure
		if unlessNil(err) == nil {
			err = cmd.Err()
		}
	}
	return cmds, unlessNil(err)
}

var cachingCalls = []*call{
	{name: "GetOrLoad", covers: "Client.GetOrLoad", notBridge: true, do: func(ctx context.Context, w *worker) error {
		key := fmt.Sprint(w.key, ":", w.turn/2) // every other call misses
		if w.control {
			return cacheAside(ctx, w, []string{key}, "row")
		}
		value, err := w.own().GetOrLoad(ctx, key, time.Hour, func(context.Context) (string, error) { return "row", nil })
		return expect(value, "row", err)
	}},
	{name: "Loader", covers: "Loader.Get Loader.Invalidate", notBridge: true, do: changeAndLoad},
}

// cacheAside reads keys, and stores the row if one is missing. As with a Loader, a row that cannot be stored is no error.
func cacheAside(ctx context.Context, w *worker, keys []string, row string) error {
	m := multiKey{worker: w}
	values, err := m.get(ctx, keys)
	if err == nil && slices.Contains(values, "") {
		_ = m.set(ctx, keys, row)
	}
	return err
}

// changeAndLoad changes the rows, invalidates them, and reads them twice: from the database, and then from the cache.
func changeAndLoad(ctx context.Context, w *worker) (err error) {
	keys, row := w.keys(), fmt.Sprint(w.turn)
	w.row.Store(&row)
	if w.control {
		if _, err = (multiKey{worker: w}).count(ctx, keys, redis.Cmdable.Del, nil); err != nil {
			return err
		}
		return errors.Join(cacheAside(ctx, w, keys, row), cacheAside(ctx, w, keys, row))
	}
	if w.loader == nil {
		w.loader, err = slotmesh.NewLoader(w.own(), slotmesh.LoaderOptions[string, string]{
			Key: func(id string) string { return id }, TTL: time.Hour,
			Load: func(_ context.Context, ids []string) (map[string]string, error) {
				rows := make(map[string]string)
				for _, id := range ids {
					rows[id] = *w.row.Load()
				}
				return rows, nil
			},
		})
		w.site.must(err)
	}
	if err = w.wrote(w.loader.Invalidate(ctx, keys...)); err != nil {
		return err
	}
	for range 2 {
		loaded, err := w.loader.Get(ctx, keys)
		if err != nil {
			return err
		}
		for _, l := range loaded {
			if l.Value != row && w.knowsState() && !w.mayBeStale() {
				return expect(l.Value, row, nil)
			}
		}
	}
	return nil
}
