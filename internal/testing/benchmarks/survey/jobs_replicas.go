package main

import (
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
)

// mSetWithReplicas waits for one replica. The peers send each master a pipeline that ends with WAIT, all at the same time. They use
// a slot map that never changes, and would fail at a redirection.
func mSetWithReplicas(c *contest) {
	const timeout = 5 * time.Second
	c.expectWrites(c.hasValue)
	client := c.slotmesh()
	must(client.Ready(c.ctx))
	slots := client.SlotMap()
	byMaster := func(i int, write func(master string, keys []int) (replicas int64, _ error)) (int, error) {
		first, keys := c.window(i)
		groups := make(map[string][]int)
		for j, key := range keys {
			master := slots.Master(hashtag.Slot(key))
			groups[master] = append(groups[master], first+j)
		}
		var confirmed atomic.Int64
		var all errgroup.Group
		for master, keys := range groups {
			all.Go(func() error {
				replicas, err := write(master, keys)
				confirmed.Add(min(replicas, 1) * int64(len(keys)))
				return err
			})
		}
		err := all.Wait()
		return int(confirmed.Load()), err
	}
	c.raceCalls(
		call{ourName, func(i int) (int, error) {
			first, keys := c.window(i)
			pairs := make([]batch.Pair, len(keys))
			for j, key := range keys {
				pairs[j] = batch.Pair{Key: key, Value: c.values[first+j]}
			}
			return countOf(batch.MSet(c.ctx, client, pairs, batch.WithReplicas(1, timeout)))
		}},
		bind("go-redis", c.goRedis(), func(r redis.UniversalClient, i int) (int, error) {
			return byMaster(i, func(_ string, keys []int) (int64, error) {
				p := must1(r.(*redis.ClusterClient).MasterForKey(c.ctx, c.keys[keys[0]])).Pipeline()
				for _, k := range keys {
					p.Set(c.ctx, c.keys[k], c.values[k], 0)
				}
				wait := p.Do(c.ctx, "wait", 1, timeout.Milliseconds())
				_, err := p.Exec(c.ctx)
				return valueOf(wait.Int64()), err
			})
		}),
		bind("rueidis", c.rueidis(), func(r rueidis.Client, i int) (int, error) {
			nodes := r.Nodes()
			return byMaster(i, func(master string, keys []int) (int64, error) {
				node, cmds := nodes[master], make(rueidis.Commands, 0, len(keys)+1)
				for _, k := range keys {
					cmds = append(cmds, node.B().Set().Key(c.keys[k]).Value(c.values[k]).Build())
				}
				replies := node.DoMulti(c.ctx, append(cmds, node.B().Wait().Numreplicas(1).Timeout(timeout.Milliseconds()).Build())...)
				for _, reply := range replies {
					must(reply.Error())
				}
				return replies[len(keys)].AsInt64()
			})
		}))
}
