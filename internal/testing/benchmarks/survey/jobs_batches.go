package main

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

func mGet(c *contest) {
	c.storeStrings()
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (right int, _ error) {
		values, err := client.MGet(c.ctx, keys...).Result()
		for j, value := range values {
			text, _ := value.(string)
			right += tally(c.isValue(first+j, text))
		}
		return right, err
	}, c.getCommand())
}

func mSet(c *contest) {
	c.expectWrites(c.hasValue)
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		pairs := make([]any, 0, 2*len(keys))
		for j, key := range keys {
			pairs = append(pairs, key, c.values[first+j])
		}
		status, err := client.MSet(c.ctx, pairs...).Result()
		return len(keys) * tally(status == "OK"), err
	}, c.setCommand(c.value, 0))
}

func unlink(c *contest) {
	c.expectDeletions(c.suppliedKeys())
	client := c.slotmesh()
	c.raceMany(func(_ int, keys []string) (int, error) {
		deleted, err := client.Unlink(c.ctx, keys...).Result()
		return int(deleted), err
	}, c.unlinkCommand())
}

func batchMGet(c *contest) {
	c.storeStrings()
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (right int, _ error) {
		values, err := batch.MGet(c.ctx, client, keys)
		for j := range values.Len() {
			value, _ := values.At(j)
			right += tally(c.isValue(first+j, value))
		}
		return right, err
	}, c.getCommand())
}

// countOf returns the number of keys that a batch has written or deleted.
func countOf(results *batch.Results, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	return int(results.Count()), nil
}

func batchMSet(c *contest) {
	c.expectWrites(c.hasValue)
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		pairs := make([]batch.Pair, len(keys))
		for j, key := range keys {
			pairs[j] = batch.Pair{Key: key, Value: c.values[first+j]}
		}
		return countOf(batch.MSet(c.ctx, client, pairs))
	}, c.setCommand(c.value, 0))
}

func batchUnlink(c *contest) {
	c.expectDeletions(c.suppliedKeys())
	client := c.slotmesh()
	c.raceMany(func(_ int, keys []string) (int, error) { return countOf(batch.Unlink(c.ctx, client, keys)) }, c.unlinkCommand())
}

func (c *contest) isCounter(k int) bool { return valueOf(c.site.admin.Get(c.ctx, c.keys[k]).Int()) > 0 }

func batchDo(c *contest) {
	c.expectWrites(c.isCounter)
	client, incr := c.slotmesh(), c.incrCommand()
	c.raceMany(func(first int, keys []string) (int, error) {
		cmds := make([]redis.Cmder, len(keys))
		for j, key := range keys {
			cmds[j] = redis.NewIntCmd(c.ctx, "incr", key)
		}
		must1(batch.Do(c.ctx, client, cmds))
		return incr.countGoRedis(first, cmds...)
	}, incr)
}

func pipeline(c *contest) {
	c.expectWrites(c.isCounter)
	client, incr := c.slotmesh(), c.incrCommand()
	c.raceMany(func(first int, keys []string) (int, error) { return c.pipeline(client, incr, first, len(keys)) }, incr)
}

func mGetSeq(c *contest) {
	c.makeKeys(c.count)
	c.storeValues()
	client := c.slotmesh()
	c.raceSequence(func(int) (right int, _ error) {
		for _, value := range batch.MGetSeq(c.ctx, client, slices.Values(c.keys)) {
			must(value.Err)
			right += tally(c.isValue(right, value.Data))
		}
		return right, nil
	}, c.getCommand())
}

func mSetSeq(c *contest) {
	c.expectWrites(c.hasValue)
	client := c.slotmesh()
	pairs := func(yield func(batch.Pair) bool) {
		for k := 0; k < c.count && yield(batch.Pair{Key: c.keys[k], Value: c.values[k]}); k++ {
		}
	}
	c.raceSequence(func(int) (right int, _ error) {
		for key, err := range batch.MSetSeq(c.ctx, client, pairs) {
			must(err)
			right += tally(key == c.keys[right])
		}
		return right, nil
	}, c.setCommand(c.value, 0))
}

// raceSequence races an iterator over the first c.count keys. The peers keep as many keys in flight as an iterator may: two
// pipelines of up to 10,000.
func (c *contest) raceSequence(ours func(int) (int, error), cmd command) {
	const chunk = 10_000
	inChunks := func(run func(first, n int) (int, error)) func(int) (int, error) {
		return func(int) (int, error) {
			var right atomic.Int64
			var group errgroup.Group
			group.SetLimit(2)
			for first := 0; first < c.count; first += chunk {
				group.Go(func() error {
					n, err := run(first, min(chunk, c.count-first))
					right.Add(int64(n))
					return err
				})
			}
			err := group.Wait()
			return int(right.Load()), err
		}
	}
	goRedis, rue := c.goRedis(), c.rueidis()
	c.raceCalls(call{ourName, ours},
		call{"go-redis", inChunks(func(first, n int) (int, error) { return c.pipeline(goRedis, cmd, first, n) })},
		call{"rueidis", inChunks(func(first, n int) (int, error) { return c.doMulti(rue, cmd, first, n) })})
}

// scanCount is the COUNT of each scan.
const scanCount = 1000

// These say how many masters a peer scans at the same time.
const (
	inTurn    = 1
	allAtOnce = -1
)

func scanAll(c *contest) {
	client := c.slotmesh()
	c.raceScan(allAtOnce, func(int) (right int, _ error) {
		for key, err := range client.ScanAll(c.ctx, "key:*", slotmesh.WithScanCount(scanCount)) {
			must(err)
			right += countKeys(key)
		}
		return right, nil
	})
}

// scan has one cursor for the whole cluster, which no peer offers. The peers do the same work: they scan one master after the other.
func scan(c *contest) {
	client := c.slotmesh()
	c.raceScan(inTurn, func(int) (right int, _ error) {
		keys := client.Scan(c.ctx, 0, "key:*", scanCount).Iterator()
		for key := range keys.Vals(c.ctx) {
			right += countKeys(key)
		}
		return right, keys.Err()
	})
}

func countKeys(found ...string) (right int) {
	for _, key := range found {
		right += tally(strings.HasPrefix(key, "key:"))
	}
	return right
}

func (c *contest) raceScan(atOnce int, ours func(int) (int, error)) {
	c.makeKeys(c.count)
	c.storeValues()
	c.raceCalls(call{ourName, ours},
		c.scanWithGoRedis(atOnce, func(_ *redis.Client, page []string) (int, error) { return countKeys(page...), nil }),
		c.scanWithRueidis(atOnce, func(_ rueidis.Client, page []string) (int, error) { return countKeys(page...), nil }))
}

func unlinkAll(c *contest) {
	c.expectDeletions(c.count)
	c.supply = 1
	client, unlink := c.slotmesh(), c.unlinkCommand()
	c.raceCalls(
		call{ourName, func(int) (int, error) {
			deleted, err := client.UnlinkAll(c.ctx, "key:*", slotmesh.WithScanCount(scanCount))
			return int(deleted), err
		}},
		c.scanWithGoRedis(allAtOnce, func(master *redis.Client, page []string) (int, error) {
			p := master.Pipeline()
			for _, key := range page {
				p.Unlink(c.ctx, key)
			}
			replies, _ := p.Exec(c.ctx) // each reply has its error
			return unlink.countGoRedis(0, replies...)
		}),
		c.scanWithRueidis(allAtOnce, func(master rueidis.Client, page []string) (int, error) {
			commands := make(rueidis.Commands, len(page))
			for j, key := range page {
				commands[j] = master.B().Unlink().Key(key).Build()
			}
			return unlink.countRueidis(0, master.DoMulti(c.ctx, commands...)...)
		}))
}

// scanWithGoRedis and scanWithRueidis return a call that scans all masters, and adds up the results of `visit`.

func (c *contest) scanWithGoRedis(atOnce int, visit func(master *redis.Client, page []string) (int, error)) call {
	client := c.goRedis().(*redis.ClusterClient)
	return call{"go-redis", func(int) (int, error) {
		var right atomic.Int64
		var turn sync.Mutex
		err := client.ForEachMaster(c.ctx, func(ctx context.Context, master *redis.Client) error {
			if atOnce == inTurn {
				turn.Lock()
				defer turn.Unlock()
			}
			return scanPages(&right, func(cursor uint64) (int, uint64) {
				page, next, err := master.Scan(ctx, cursor, "key:*", scanCount).Result()
				must(err)
				return must1(visit(master, page)), next
			})
		})
		return int(right.Load()), err
	}}
}

func (c *contest) scanWithRueidis(atOnce int, visit func(master rueidis.Client, page []string) (int, error)) call {
	client := c.rueidis()
	return call{"rueidis", func(int) (int, error) {
		var right atomic.Int64
		var group errgroup.Group
		group.SetLimit(atOnce)
		for _, master := range client.Nodes() {
			group.Go(func() error {
				return scanPages(&right, func(cursor uint64) (int, uint64) {
					page := must1(master.Do(c.ctx, master.B().Scan().Cursor(cursor).Match("key:*").Count(scanCount).Build()).AsScanEntry())
					return must1(visit(master, page.Elements)), page.Cursor
				})
			})
		}
		err := group.Wait()
		return int(right.Load()), err
	}}
}

func scanPages(right *atomic.Int64, scan func(cursor uint64) (right int, next uint64)) error {
	return catch(func() {
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			var n int
			n, cursor = scan(cursor)
			right.Add(int64(n))
		}
	})
}
