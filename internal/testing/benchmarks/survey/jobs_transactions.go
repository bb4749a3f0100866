package main

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// txPipeline increments the counter of a caller several times in one transaction. Each reply must be the next number.
func txPipeline(c *contest) {
	c.makeKeys(c.callers)
	counters := make([]int64, c.callers)
	isNext := func(k int, reply int64) int {
		counters[k]++
		return tally(reply == counters[k])
	}
	c.raceCalls(append(
		c.withSameCode(func(r redis.UniversalClient, i int) (right int, _ error) {
			k, tx := i%c.callers, r.TxPipeline()
			for range c.count {
				tx.Incr(c.ctx, c.keys[k])
			}
			for _, reply := range must1(tx.Exec(c.ctx)) {
				right += isNext(k, reply.(*redis.IntCmd).Val())
			}
			return right, nil
		}),
		c.withRueidis(func(r rueidis.Client, i int) (right int, _ error) {
			k, commands := i%c.callers, append(make(rueidis.Commands, 0, c.count+2), r.B().Multi().Build())
			for range c.count {
				commands = append(commands, r.B().Incr().Key(c.keys[k]).Build())
			}
			for _, reply := range must1(r.DoMulti(c.ctx, append(commands, r.B().Exec().Build())...)[c.count+1].ToArray()) {
				right += isNext(k, valueOf(reply.AsInt64()))
			}
			return right, nil
		})...)...)
}

// storeVersions stores a key for each caller. The returned function makes the next value of a key from its old one, and
// reports whether the old one is what the last call has written.
func (c *contest) storeVersions() (change func(k int, old string) (next string, isRight bool)) {
	c.makeKeys(c.callers)
	c.storeValues()
	last, versions := slices.Clone(c.values), make([]int, c.callers)
	return func(k int, old string) (string, bool) {
		isRight := len(old) == c.bytes && old[:markLength] == last[k][:markLength]
		versions[k]++
		mark := strconv.Itoa(versions[k]) + ":"
		last[k] = mark + c.values[k][:c.bytes-len(mark)]
		return last[k], isRight
	}
}

// watch lets rueidis send WATCH and GET together, which the API of go-redis cannot.
func watch(c *contest) {
	change := c.storeVersions()
	c.raceCalls(append(
		c.withSameCode(func(r redis.UniversalClient, i int) (right int, err error) {
			k := i % c.callers
			err = r.Watch(c.ctx, func(tx *redis.Tx) error {
				next, isRight := change(k, must1(tx.Get(c.ctx, c.keys[k]).Result()))
				right = tally(isRight)
				_, err := tx.TxPipelined(c.ctx, func(p redis.Pipeliner) error { return p.Set(c.ctx, c.keys[k], next, 0).Err() })
				return err
			}, c.keys[k])
			return right, err
		}),
		bind("rueidis", c.rueidis(), func(r rueidis.Client, i int) (int, error) {
			k := i % c.callers
			d, release := r.Dedicate()
			defer release()
			old := d.DoMulti(c.ctx, d.B().Watch().Key(c.keys[k]).Build(), d.B().Get().Key(c.keys[k]).Build())[1]
			next, isRight := change(k, must1(old.ToString()))
			return one(isRight, d.DoMulti(c.ctx, d.B().Multi().Build(), d.B().Set().Key(c.keys[k]).Value(next).Build(), d.B().Exec().Build())[2].Error())
		}))...)
}

func update(c *contest) {
	change := c.storeVersions()
	raceUpdates(c, batch.StringCodec{}, change, change)
}

// updateJSON changes one field of a product. The peers would drop the members that they do not know.
func updateJSON(c *contest) {
	changeText := c.storeVersions()
	c.forEachKey(func(p redis.Pipeliner, k int) { p.Set(c.ctx, c.keys[k], c.productJSON(k), 0) })
	change := func(k int, p product) (_ product, isRight bool) {
		p.Text, isRight = changeText(k, p.Text)
		return p, isRight
	}
	raceUpdates(c, batch.JSONCodec[product]{}, change, func(k int, old string) (string, bool) {
		var p product
		err := json.Unmarshal([]byte(old), &p)
		p, isRight := change(k, p)
		return rueidis.JSON(p), isRight && err == nil
	})
}

// raceUpdates lets the peers read the value, pass it to changeStored, and then write with a script that compares it.
func raceUpdates[V any](c *contest, codec batch.Codec[V], change func(k int, old V) (V, bool), changeStored func(k int, old string) (string, bool)) {
	client := c.slotmesh()
	digest := c.loadScript(`if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('set', KEYS[1], ARGV[2], 'keepttl') return 1`)
	c.raceCalls(slices.Concat(
		[]call{{ourName, func(i int) (int, error) {
			k, isRight := i%c.callers, false
			_, err := slotmesh.Update(c.ctx, client, codec, c.keys[k], 0, func(old V, _ bool) (next V, _ error) {
				next, isRight = change(k, old)
				return next, nil
			})
			return one(isRight, err)
		}}},
		c.withGoRedis(func(r redis.UniversalClient, i int) (int, error) {
			k := i % c.callers
			old := must1(r.Get(c.ctx, c.keys[k]).Result())
			next, isRight := changeStored(k, old)
			written, err := r.EvalSha(c.ctx, digest, c.keys[k:k+1], old, next).Bool()
			return one(isRight && written, err)
		}),
		c.withRueidis(func(r rueidis.Client, i int) (int, error) {
			k := i % c.callers
			old := must1(r.Do(c.ctx, r.B().Get().Key(c.keys[k]).Build()).ToString())
			next, isRight := changeStored(k, old)
			written, err := r.Do(c.ctx, r.B().Evalsha().Sha1(digest).Numkeys(1).Key(c.keys[k]).Arg(old, next).Build()).AsBool()
			return one(isRight && written, err)
		}))...)
}
