//go:build !othercommit

package clients

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
)

type record struct {
	Name  string `redis:"name"`
	Text  string `redis:"text"`
	Cents int    `redis:"cents"`
	Stock int    `redis:"stock"`
}

func recordOf(i int, text string) record { return record{"A product", text, 1999, i} }

const (
	recordTTL    = time.Hour
	recordScript = `redis.call('hset',KEYS[1],unpack(ARGV,2)) return redis.call('pexpire',KEYS[1],ARGV[1])`
)

// NewRecordWriter connects the named client. With `transactions`, slotmesh uses batch.Transactions instead of batch.HSetAs.
func NewRecordWriter(ctx context.Context, name string, transactions bool, c Config, text string) (RecordWriter, error) {
	switch name {
	case "goredis":
		return goRedisScripts(ctx, c, text)
	case "goredis-tx":
		return goRedisTransactions(ctx, c, text)
	case "rueidis", "rueidis-tx":
		client, err := rueidis.NewClient(c.rueidisOptions())
		if err != nil {
			return nil, err
		}
		if name == "rueidis" {
			return rueidisScripts(ctx, client, text)
		}
		return rueidisTransactions(ctx, c, client, text)
	}
	client, err := c.newSlotmesh(ctx, func(*slotmesh.Options) {})
	if transactions {
		return func(ctx context.Context, keys []string) error {
			_, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
				r := recordOf(i, text)
				tx.HSet(ctx, keys[i], "name", r.Name, "text", r.Text, "cents", r.Cents, "stock", r.Stock)
				tx.PExpire(ctx, keys[i], recordTTL)
			})
			return err
		}, err
	}
	return func(ctx context.Context, keys []string) error {
		items := make([]batch.Item[record], len(keys))
		for i, key := range keys {
			items[i] = batch.Item[record]{Key: key, Value: recordOf(i, text), TTL: recordTTL}
		}
		_, err := batch.HSetAs(ctx, client, items)
		return err
	}, err
}

func goRedisScripts(ctx context.Context, c Config, text string) (RecordWriter, error) {
	client, script := c.NewGoRedis(), redis.NewScript(recordScript)
	return func(ctx context.Context, keys []string) error {
		p := client.Pipeline()
		for i := range keys {
			r := recordOf(i, text)
			script.EvalSha(ctx, p, keys[i:i+1], recordTTL.Milliseconds(), "name", r.Name, "text", r.Text, "cents", r.Cents, "stock", r.Stock)
		}
		_, err := p.Exec(ctx)
		return err
	}, script.Load(ctx, client).Err()
}

// rueidisScripts does not use Lua.ExecMulti, which loads the script at every node in each call.
func rueidisScripts(ctx context.Context, client rueidis.Client, text string) (_ RecordWriter, err error) {
	for _, node := range client.Nodes() {
		err = errors.Join(err, node.Do(ctx, node.B().ScriptLoad().Script(recordScript).Build()).Error())
	}
	digest, ttl := redis.NewScript(recordScript).Hash(), strconv.FormatInt(recordTTL.Milliseconds(), 10)
	return func(ctx context.Context, keys []string) error {
		cmds := make([]rueidis.Completed, len(keys))
		for i, key := range keys {
			r := recordOf(i, text)
			cmds[i] = client.B().Evalsha().Sha1(digest).Numkeys(1).Key(key).
				Arg(ttl, "name", r.Name, "text", r.Text, "cents", strconv.Itoa(r.Cents), "stock", strconv.Itoa(r.Stock)).Build()
		}
		return firstError(client.DoMulti(ctx, cmds...))
	}, err
}

func goRedisTransactions(ctx context.Context, c Config, text string) (RecordWriter, error) {
	nodes := map[string]*redis.Client{}
	for _, addr := range c.Addrs {
		nodes[addr] = redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: c.Timeout, WriteTimeout: c.Timeout})
	}
	return byMaster(ctx, c, func(ctx context.Context, addr string, keys []string, positions []int) error {
		p := nodes[addr].Pipeline()
		for _, i := range positions {
			p.Do(ctx, "multi")
			r := recordOf(i, text)
			p.Do(ctx, "hset", keys[i], "name", r.Name, "text", r.Text, "cents", r.Cents, "stock", r.Stock) // HSet would not accept QUEUED
			p.Do(ctx, "pexpire", keys[i], recordTTL.Milliseconds())
			p.Do(ctx, "exec")
		}
		_, err := p.Exec(ctx)
		return err
	})
}

func rueidisTransactions(ctx context.Context, c Config, client rueidis.Client, text string) (RecordWriter, error) {
	nodes := client.Nodes()
	return byMaster(ctx, c, func(ctx context.Context, addr string, keys []string, positions []int) error {
		node, cmds := nodes[addr], make([]rueidis.Completed, 0, 4*len(positions))
		for _, i := range positions {
			r := recordOf(i, text)
			cmds = append(cmds, node.B().Multi().Build(),
				node.B().Hset().Key(keys[i]).FieldValue().FieldValue("name", r.Name).FieldValue("text", r.Text).
					FieldValue("cents", strconv.Itoa(r.Cents)).FieldValue("stock", strconv.Itoa(r.Stock)).Build(),
				node.B().Pexpire().Key(keys[i]).Milliseconds(recordTTL.Milliseconds()).Build(), node.B().Exec().Build())
		}
		return firstError(node.DoMulti(ctx, cmds...))
	})
}

// byMaster returns a function that calls `write` for all masters at once, each with the positions of its keys. The peers
// cannot pipeline transactions for several slots, so their users must route by hand. It follows no redirection.
func byMaster(ctx context.Context, c Config, write func(ctx context.Context, addr string, keys []string, positions []int) error) (RecordWriter, error) {
	client := c.NewGoRedis()
	defer client.Close()
	//lint:ignore SA1019 Redis 6.2 has no CLUSTER SHARDS
	ranges, err := client.ClusterSlots(ctx).Result()
	var owners [hashtag.Slots]int
	for n, r := range ranges {
		for slot := r.Start; slot <= r.End; slot++ {
			owners[slot] = n
		}
	}
	return func(ctx context.Context, keys []string) error {
		positions, errs := make([][]int, len(ranges)), make([]error, len(ranges))
		for i, key := range keys {
			n := owners[hashtag.Slot(key)]
			positions[n] = append(positions[n], i)
		}
		var writing sync.WaitGroup
		for n, r := range ranges {
			if len(positions[n]) > 0 {
				writing.Go(func() { errs[n] = write(ctx, r.Nodes[0].Addr, keys, positions[n]) })
			}
		}
		writing.Wait()
		return errors.Join(errs...)
	}, err
}
