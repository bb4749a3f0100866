package main

import (
	"encoding/json"
	"strconv"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
)

func (c *contest) productJSON(k int) string { return rueidis.JSON(c.product(k)) }

func (c *contest) isProductJSON(k int, data []byte) bool {
	var p product
	return json.Unmarshal(data, &p) == nil && c.isProduct(k, p)
}

// storeProducts stores the usual keys as JSON. It returns the command that reads and decodes one.
func (c *contest) storeProducts() command {
	c.makeKeys(c.usualKeys())
	c.forEachKey(func(p redis.Pipeliner, k int) { p.Set(c.ctx, c.keys[k], c.productJSON(k), 0) })
	get := c.getCommand()
	get.checkGoRedis = func(k int, cmd redis.Cmder) bool { return c.isProductJSON(k, valueOf(cmd.(*redis.StringCmd).Bytes())) }
	get.checkRueidis = func(k int, r rueidis.RedisResult) bool { return c.isProductJSON(k, valueOf(r.AsBytes())) }
	return get
}

func (c *contest) countProducts(first int, values *batch.TypedValues[product]) (right int, _ error) {
	for j := range values.Len() {
		p, _ := values.At(j)
		right += tally(c.isProduct(first+j, p))
	}
	return right, nil
}

func (c *contest) items(first int, keys []string) []batch.Item[product] {
	items := make([]batch.Item[product], len(keys))
	for j, key := range keys {
		items[j] = batch.Item[product]{Key: key, Value: c.product(first + j), TTL: ttl}
	}
	return items
}

func mGetAs(c *contest) {
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		return c.countProducts(first, must1(batch.MGetAs(c.ctx, client, batch.JSONCodec[product]{}, keys)))
	}, c.storeProducts())
}

func mSetAs(c *contest) {
	c.expectWrites(func(k int) bool {
		return c.isProductJSON(k, valueOf(c.site.admin.Get(c.ctx, c.keys[k]).Bytes())) && c.expires(k)
	})
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		return countOf(batch.MSetAs(c.ctx, client, batch.JSONCodec[product]{}, c.items(first, keys)))
	}, c.setCommand(c.productJSON, ttl))
}

var productFields = []string{"id", "name", "price", "text"}

func hMGetAs(c *contest) {
	c.makeKeys(c.usualKeys())
	c.forEachKey(func(p redis.Pipeliner, k int) { p.HSet(c.ctx, c.keys[k], c.product(k)) })
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		return c.countProducts(first, must1(batch.HMGetAs[product](c.ctx, client, keys)))
	}, command{
		func(r redis.Cmdable, k int) redis.Cmder { return r.HMGet(c.ctx, c.keys[k], productFields...) },
		func(k int, cmd redis.Cmder) bool {
			var p product
			return cmd.(*redis.SliceCmd).Scan(&p) == nil && c.isProduct(k, p)
		},
		func(b rueidis.Builder, k int) rueidis.Completed {
			return b.Hmget().Key(c.keys[k]).Field(productFields...).Build()
		},
		func(k int, r rueidis.RedisResult) bool { // rueidis cannot fill a struct
			fields := valueOf(r.ToArray())
			return len(fields) == len(productFields) && c.isProduct(k, product{
				int(valueOf(fields[0].AsInt64())), valueOf(fields[1].ToString()), valueOf(fields[2].AsFloat64()), valueOf(fields[3].ToString()),
			})
		},
	})
}

func hSetAs(c *contest) {
	client := c.slotmesh()
	c.raceRecords(func(first int, keys []string) (int, error) {
		return countOf(batch.HSetAs(c.ctx, client, c.items(first, keys)))
	})
}

func transactions(c *contest) {
	client := c.slotmesh()
	c.raceRecords(func(first int, keys []string) (int, error) {
		return countOf(batch.Transactions(c.ctx, client, keys, func(j int, tx redis.Pipeliner) {
			p := c.product(first + j)
			tx.HSet(c.ctx, keys[j], "id", p.ID, "name", p.Name, "price", p.Price, "text", p.Text)
			tx.PExpire(c.ctx, keys[j], ttl)
		}))
	})
}

// raceRecords races calls that write each product as a hash, atomically with its time to live. The peers pipeline a
// script, or MULTI and EXEC.
func (c *contest) raceRecords(ours func(first int, keys []string) (int, error)) {
	c.expectWrites(func(k int) bool {
		var p product
		return c.site.admin.HGetAll(c.ctx, c.keys[k]).Scan(&p) == nil && c.isProduct(k, p) && c.expires(k)
	})
	digest := c.loadScript(`redis.call('hset', KEYS[1], unpack(ARGV, 2)) return redis.call('pexpire', KEYS[1], ARGV[1])`)
	milliseconds := strconv.FormatInt(ttl.Milliseconds(), 10)
	c.raceMany(ours, command{
		func(r redis.Cmdable, k int) redis.Cmder {
			p := c.product(k)
			return r.EvalSha(c.ctx, digest, c.keys[k:k+1], milliseconds, "id", p.ID, "name", p.Name, "price", p.Price, "text", p.Text)
		},
		func(_ int, cmd redis.Cmder) bool { return cmd.(*redis.Cmd).Val() == int64(1) },
		func(b rueidis.Builder, k int) rueidis.Completed {
			p := c.product(k)
			return b.Evalsha().Sha1(digest).Numkeys(1).Key(c.keys[k]).
				Arg(milliseconds, "id", strconv.Itoa(p.ID), "name", p.Name, "price", formatPrice(p), "text", p.Text).Build()
		},
		func(_ int, r rueidis.RedisResult) bool { return valueOf(r.AsInt64()) == 1 },
	}, c.transactionsByHand())
}

func formatPrice(p product) string { return strconv.FormatFloat(p.Price, 'f', -1, 64) }

// transactionsByHand returns a call of rueidis with a pipeline of transactions for each master. No peer can pipeline
// transactions for several slots, so a user must route the keys. The call follows no redirection.
func (c *contest) transactionsByHand() call {
	nodes := c.rueidis().Nodes()
	ranges := c.slotRanges(c.site.nodes[0])
	var owners [hashtag.Slots]int
	for n, r := range ranges {
		for slot := r.Start; slot <= r.End; slot++ {
			owners[slot] = n
		}
	}
	return call{"rueidis, MULTI", func(i int) (int, error) {
		first, keys := c.window(i)
		shares := make([][]int, len(ranges))
		for j, key := range keys {
			n := owners[hashtag.Slot(key)]
			shares[n] = append(shares[n], first+j)
		}
		var right atomic.Int64
		var group errgroup.Group
		for n, share := range shares {
			group.Go(func() error {
				written, err := c.writeRecords(nodes[ranges[n].Nodes[0].Addr], share)
				right.Add(int64(written))
				return err
			})
		}
		err := group.Wait()
		return int(right.Load()), err
	}}
}

func (c *contest) writeRecords(master rueidis.Client, ks []int) (right int, _ error) {
	const length = 4 // of a transaction
	commands := make(rueidis.Commands, 0, length*len(ks))
	for _, k := range ks {
		b, p := master.B(), c.product(k)
		commands = append(commands, b.Multi().Build(),
			b.Hset().Key(c.keys[k]).FieldValue().FieldValue("id", strconv.Itoa(p.ID)).FieldValue("name", p.Name).
				FieldValue("price", formatPrice(p)).FieldValue("text", p.Text).Build(),
			b.Pexpire().Key(c.keys[k]).Milliseconds(ttl.Milliseconds()).Build(), b.Exec().Build())
	}
	replies := master.DoMulti(c.ctx, commands...)
	for exec := length - 1; exec < len(replies); exec += length {
		results, err := replies[exec].ToArray()
		if err != nil {
			return 0, err
		}
		right += tally(len(results) == 2 && results[0].Error() == nil && valueOf(results[1].AsInt64()) == 1)
	}
	return right, nil
}

// slotRanges returns the slot map as one node sees it.
func (c *contest) slotRanges(node *redis.Client) []redis.ClusterSlot {
	//lint:ignore SA1019 Redis 6.2 has no CLUSTER SHARDS
	return must1(node.ClusterSlots(c.ctx).Result())
}
