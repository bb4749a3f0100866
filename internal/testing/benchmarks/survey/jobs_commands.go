package main

import (
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
)

func get(c *contest) {
	c.storeStrings()
	c.raceCommand(c.slotmesh(), c.getCommand())
}

func set(c *contest) {
	c.expectWrites(c.hasValue)
	c.raceCommand(c.slotmesh(), c.setCommand(c.value, 0))
}

// hedgedGet shows what Hedge costs while no node is slow. The peers cannot hedge.
func hedgedGet(c *contest) {
	c.storeStrings()
	c.raceCommand(c.slotmesh(func(o *slotmesh.Options) { o.Hedge = 0.05 }), c.getCommand())
}

// storeCollections makes n keys, and gives each a number of elements that all have the key's value. It returns that number,
// which is the count of the input. The count is 1 afterwards, because a call has one result: the collection.
func (c *contest) storeCollections(n int, store func(p redis.Pipeliner, k, elements int)) (elements int) {
	elements, c.count = c.count, 1
	c.makeKeys(n)
	c.forEachKey(func(p redis.Pipeliner, k int) { store(p, k, elements) })
	return elements
}

func (c *contest) usualCollections() int { return max(6, c.usualKeys()/c.count) }

// storeHashes is storeCollections for hashes. The returned function checks one.
func (c *contest) storeHashes(n int) (isHash func(k int, hash map[string]string) bool) {
	fields := c.storeCollections(n, func(p redis.Pipeliner, k, fields int) {
		var pairs []string
		for f := range fields {
			pairs = append(pairs, "field:"+strconv.Itoa(f), c.values[k])
		}
		p.HSet(c.ctx, c.keys[k], pairs)
	})
	return func(k int, hash map[string]string) bool { return len(hash) == fields && c.isValue(k, hash["field:0"]) }
}

func (c *contest) hGetAllCommand(isHash func(int, map[string]string) bool) command {
	return command{
		func(r redis.Cmdable, k int) redis.Cmder { return r.HGetAll(c.ctx, c.keys[k]) },
		func(k int, cmd redis.Cmder) bool { return isHash(k, cmd.(*redis.MapStringStringCmd).Val()) },
		func(b rueidis.Builder, k int) rueidis.Completed { return b.Hgetall().Key(c.keys[k]).Build() },
		func(k int, r rueidis.RedisResult) bool { return isHash(k, valueOf(r.AsStrMap())) },
	}
}

func hGetAll(c *contest) {
	c.raceCommand(c.slotmesh(), c.hGetAllCommand(c.storeHashes(c.usualCollections())))
}

func lRange(c *contest) {
	length := c.storeCollections(c.usualCollections(), func(p redis.Pipeliner, k, length int) {
		p.RPush(c.ctx, c.keys[k], slices.Repeat(c.values[k:k+1], length))
	})
	isList := func(k int, list []string) bool { return len(list) == length && c.isValue(k, list[length-1]) }
	c.raceCommand(c.slotmesh(), command{
		func(r redis.Cmdable, k int) redis.Cmder { return r.LRange(c.ctx, c.keys[k], 0, -1) },
		func(k int, cmd redis.Cmder) bool { return isList(k, cmd.(*redis.StringSliceCmd).Val()) },
		func(b rueidis.Builder, k int) rueidis.Completed {
			return b.Lrange().Key(c.keys[k]).Start(0).Stop(-1).Build()
		},
		func(k int, r rueidis.RedisResult) bool { return isList(k, valueOf(r.AsStrSlice())) },
	})
}

func runScript(c *contest) {
	const source = `return redis.call('get', KEYS[1])`
	c.storeStrings()
	script, digest := redis.NewScript(source), c.loadScript(source)
	c.raceCommand(c.slotmesh(), command{
		func(r redis.Cmdable, k int) redis.Cmder { return script.Run(c.ctx, r, c.keys[k:k+1]) },
		func(k int, cmd redis.Cmder) bool { return c.isValue(k, valueOf(cmd.(*redis.Cmd).Text())) },
		func(b rueidis.Builder, k int) rueidis.Completed {
			return b.Evalsha().Sha1(digest).Numkeys(1).Key(c.keys[k]).Build()
		},
		c.getCommand().checkRueidis,
	})
}

func autoPipeline(c *contest) {
	c.storeStrings()
	c.raceCommand(must1(c.slotmesh().AutoPipeline()), c.getCommand())
}

func asyncAutoPipeline(c *contest) {
	c.storeStrings()
	async, get := must1(c.slotmesh().AsyncAutoPipeline()), c.getCommand()
	c.raceMany(func(first int, keys []string) (int, error) { return get.submit(async, first, len(keys)) }, get)
}

func plainBridge(c *contest) { c.raceBridge(redis.NewClient(c.slotmesh().RedisOptions())) }

func clusterBridge(c *contest) {
	c.raceBridge(redis.NewClusterClient(c.slotmesh().RedisClusterOptions()))
}

// raceBridge sends GET, or a pipeline of them. It has only one peer, because a bridge is for code that accepts nothing but a client of go-redis.
func (c *contest) raceBridge(bridge redis.UniversalClient) {
	c.atEnd(func() { _ = bridge.Close() })
	c.storeStrings()
	get := c.getCommand()
	do := func(r redis.UniversalClient, i int) (int, error) {
		first, keys := c.window(i)
		if len(keys) == 1 {
			return get.run(r, first)
		}
		return c.pipeline(r, get, first, len(keys))
	}
	c.raceCalls(bind(ourName, bridge, do), bind("go-redis", c.goRedis(), do))
}

// firstReply times a client from its constructor to the reply of its first GET. The clients are closed after the lap.
func firstReply(c *contest) {
	c.storeStrings()
	c.supply = 12
	var closers []func()
	closeAll := func() {
		for _, closeClient := range closers {
			closeClient()
		}
		closers = nil
	}
	c.after = func(int) { closeAll() }
	c.atEnd(closeAll)
	get := c.getCommand()
	first := func(r redis.UniversalClient, k int) (int, error) {
		closers = append(closers, func() { _ = r.Close() })
		return get.run(r, k)
	}
	c.raceCalls(
		call{ourName, func(k int) (int, error) { return first(slotmesh.NewClusterClient(c.options().Cluster()), k) }},
		call{"go-redis", func(k int) (int, error) { return first(redis.NewClusterClient(c.options().Cluster()), k) }},
		call{"rueidis", func(k int) (int, error) {
			r := must1(rueidis.NewClient(c.rueidisOptions()))
			closers = append(closers, r.Close)
			return get.countRueidis(k, r.Do(c.ctx, get.rueidis(r.B(), k)))
		}})
}
