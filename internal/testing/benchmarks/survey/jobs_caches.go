package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync/atomic"

	"github.com/go-redis/cache/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidisaside"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
)

// roomyCache is the size of a client-side cache that holds all keys of a job.
const roomyCache = 256 * megabyte

// raceCaches races the three client-side caches, each with the given size in bytes.
func (c *contest) raceCaches(size int, goRedis func(redis.UniversalClient, int) (int, error), rue func(rueidis.Client, int) (int, error)) {
	perNode := size / len(c.site.masters())
	ours := c.slotmesh(func(o *slotmesh.Options) {
		o.Cache = &slotmesh.CacheOptions{MaxBytes: int64(size), ShareValues: c.sharesValues}
	})
	c.raceCalls(bind[redis.UniversalClient](ourName, ours, goRedis),
		bind("go-redis", c.goRedis(func(o *redis.UniversalOptions) {
			o.ClientSideCacheConfig = &redis.ClientSideCacheConfig{MaxMemoryBytes: int64(perNode)}
		}), goRedis),
		bind("rueidis", c.rueidis(func(o *rueidis.ClientOption) { o.DisableCache, o.CacheSizeEachConn = false, perNode }), rue))
}

// raceCachedReads races a read through roomy caches.
func (c *contest) raceCachedReads(read command) {
	c.raceCaches(roomyCache,
		func(r redis.UniversalClient, i int) (int, error) { return read.run(r, i%len(c.keys)) },
		func(r rueidis.Client, i int) (int, error) { return c.doCache(r, read, i%len(c.keys)) })
}

func (c *contest) doCache(r rueidis.Client, read command, k int) (int, error) {
	return read.countRueidis(k, r.DoCache(c.ctx, rueidis.Cacheable(read.rueidis(r.B(), k)), ttl))
}

// hotKeysOfCaller is the number of keys that each caller reads from a cache.
const hotKeysOfCaller = 8

func cacheHit(c *contest) {
	c.makeKeys(hotKeysOfCaller * c.callers)
	c.storeValues()
	c.warmUpCalls = 2 * hotKeysOfCaller
	c.raceCachedReads(c.getCommand())
}

func cacheHitOfHash(c *contest) {
	c.warmUpCalls = 2 * hotKeysOfCaller
	c.raceCachedReads(c.hGetAllCommand(c.storeHashes(hotKeysOfCaller * c.callers)))
}

// sharingValues runs a job with ShareValues, with which slotmesh copies as little as rueidis.
func sharingValues(run func(*contest)) func(*contest) {
	return func(c *contest) {
		c.sharesValues = true
		run(c)
	}
}

// cacheMiss writes all keys before each lap, which removes them from the caches. The lap then reads each key at most once.
func cacheMiss(c *contest) {
	c.makeKeys(c.suppliedKeys())
	c.before = c.storeValues
	c.raceCachedReads(c.getCommand())
}

func cacheMissOfHash(c *contest) {
	c.supply = max(1, 5*maxKeys/(c.callers*max(c.count, 10)))
	isHash := c.storeHashes(c.supply * c.callers)
	c.before = func() {
		c.forEachKey(func(p redis.Pipeliner, k int) { p.HSet(c.ctx, c.keys[k], "field:0", c.values[k]) })
	}
	c.raceCachedReads(c.hGetAllCommand(isHash))
}

// fullCache reads and writes keys with a Zipf distribution. One call in ten writes, and a cache has a quarter of the size of the values.
func fullCache(c *contest) {
	c.makeKeys(min(maxKeys, maxBytes/c.bytes))
	c.storeValues()
	zipf, order := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.1, 1, uint64(len(c.keys)-1)), make([]int, 10*maxKeys)
	for i := range order {
		order[i] = int(zipf.Uint64())
	}
	next := func() (k int, writes bool) { return order[rand.N(len(order))], rand.N(10) == 0 }
	get, set := c.getCommand(), c.setCommand(c.value, 0)
	c.raceCaches(len(c.keys)*c.bytes/4, func(r redis.UniversalClient, _ int) (int, error) {
		k, writes := next()
		if writes {
			return set.run(r, k)
		}
		return get.run(r, k)
	}, func(r rueidis.Client, _ int) (int, error) {
		k, writes := next()
		if writes {
			return set.countRueidis(k, r.Do(c.ctx, set.rueidis(r.B(), k)))
		}
		return c.doCache(r, get, k)
	})
}

func loadedKey(id int) string { return "row:" + strconv.Itoa(id) }

// loaderCall returns a function that gets n products from the ID `first` on. Its database answers at once.
func (c *contest) loaderCall(n int) func(first int) (int, error) {
	loader := must1(slotmesh.NewLoader(c.slotmesh(), slotmesh.LoaderOptions[int, product]{
		Key: loadedKey, TTL: ttl, LoadTimeout: lapTimeout,
		Load: func(_ context.Context, ids []int) (map[int]product, error) {
			rows := make(map[int]product, len(ids))
			for _, id := range ids {
				rows[id] = c.product(id)
			}
			return rows, nil
		},
	}))
	return func(first int) (right int, _ error) {
		ids := make([]int, n)
		for j := range ids {
			ids[j] = first + j
		}
		for j, result := range must1(loader.Get(c.ctx, ids)) {
			must(result.CacheErr) // a load without the cache would be less work
			right += tally(c.isProduct(ids[j], result.Value))
		}
		return right, nil
	}
}

// loaderHits lets the peers run the hits of a cache-aside that is written by hand: make the keys, GET and decode.
func loaderHits(c *contest) {
	get := c.storeProducts()
	get.goRedis = func(r redis.Cmdable, k int) redis.Cmder { return r.Get(c.ctx, "key:"+strconv.Itoa(k)) }
	get.rueidis = func(b rueidis.Builder, k int) rueidis.Completed { return b.Get().Key("key:" + strconv.Itoa(k)).Build() }
	must1(c.loaderCall(len(c.keys))(0))
	load := c.loaderCall(c.count)
	c.raceMany(func(first int, _ []string) (int, error) { return load(first) }, get)
}

func getOrLoadHits(c *contest) {
	c.storeStrings()
	client := c.slotmesh()
	c.raceSingle(func(k int) (int, error) {
		value, err := client.GetOrLoad(c.ctx, c.keys[k], ttl, func(context.Context) (string, error) { return "not cached", nil })
		return one(c.isValue(k, value), err)
	}, c.getCommand())
}

// raceMisses races calls for c.count IDs that nobody has asked for. The peers are libraries that also keep concurrent
// callers from loading the same value. They take one key in a call, so they get a goroutine for each key.
func (c *contest) raceMisses(ours func(first int) (int, error), encode func(id int) string, isRight func(id int, value string) bool) {
	var used atomic.Int64
	fresh := func(name string, load func(first int) (int, error)) call {
		return call{name, func(int) (int, error) { return load(int(used.Add(int64(c.count))) - c.count) }}
	}
	peer := func(name string, load func(id int) (string, error)) call {
		return fresh(name, func(first int) (int, error) {
			if c.count == 1 {
				value, err := load(first)
				return one(isRight(first, value), err)
			}
			var right atomic.Int64
			var group errgroup.Group
			for id := first; id < first+c.count; id++ {
				group.Go(func() error {
					value, err := load(id)
					right.Add(int64(tally(isRight(id, value))))
					return err
				})
			}
			err := group.Wait()
			return int(right.Load()), err
		})
	}
	c.after = func(int) {
		last := loadedKey(int(used.Load()) - 1)
		expect(c.site.admin.TTL(c.ctx, last).Val() > ttl/2, "%s was not cached", last)
	}
	once := cache.New(&cache.Options{Redis: c.goRedis(func(o *redis.UniversalOptions) { o.PoolSize = maxPoolSize })})
	aside := must1(rueidisaside.NewClient(rueidisaside.ClientOption{ClientOption: c.rueidisOptions()}))
	c.atEnd(aside.Close)
	c.raceCalls(fresh(ourName, ours),
		peer("go-redis/cache", func(id int) (value string, err error) {
			err = once.Once(&cache.Item{Ctx: c.ctx, Key: loadedKey(id), Value: &value, TTL: ttl, Do: func(*cache.Item) (any, error) { return encode(id), nil }})
			return value, err
		}),
		peer("rueidisaside", func(id int) (string, error) {
			return aside.Get(c.ctx, ttl, loadedKey(id), func(context.Context, string) (string, error) { return encode(id), nil })
		}))
}

func loaderMisses(c *contest) {
	c.makeKeys(c.usualKeys())
	c.raceMisses(c.loaderCall(c.count), c.productJSON, func(id int, value string) bool { return c.isProductJSON(id, []byte(value)) })
}

func getOrLoadMisses(c *contest) {
	c.makeKeys(c.usualKeys())
	value := func(id int) string { return c.values[id%len(c.keys)] }
	isRight := func(id int, value string) bool { return c.isValue(id%len(c.keys), value) }
	client := c.slotmesh()
	c.raceMisses(func(id int) (int, error) {
		got, err := client.GetOrLoad(c.ctx, loadedKey(id), ttl, func(context.Context) (string, error) { return value(id), nil })
		return one(isRight(id, got), err)
	}, value, isRight)
}
