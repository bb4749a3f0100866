//go:build integration

package floor

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/eventloop"
)

type call string

const (
	get         call = "GET"
	set         call = "SET"
	mget        call = "MGET"
	pipeline    call = "pipeline"
	transaction call = "transaction"
	script      call = "script"
	watch       call = "Watch"
	xread       call = "XREAD"
	pop         call = "BLPOP"
	largeSet    call = "SET-2MB"
)

const shards = 3

// mediumSize is that of the values which calls read over a narrow link.
const mediumSize = 2 << 10

// Each of these tags belongs to another master of a cluster.
var tags = [shards]string{"{" + hashtag.ForSlot(0) + "}", "{" + hashtag.ForSlot(6000) + "}", "{" + hashtag.ForSlot(12000) + "}"}

var (
	largeValue  = strings.Repeat("v", 2_000_000)
	storeScript = redis.NewScript(`return redis.call('set', KEYS[1], ARGV[1])`)
)

// source is the key that calls read, after a tag.
const source = "source" + eventloop.Costly

func (c call) usesAllShards() bool { return c == mget || c == pipeline }

func (c call) roundTrips() time.Duration {
	if c == watch {
		return 4 // WATCH, EXISTS, the transaction, and UNWATCH
	}
	return 1
}

// run makes the call with the number id. It sends one costly byte, and a write also sends its label.
func (c call) run(ctx context.Context, client redis.UniversalClient, id int) error {
	tag := tags[id%shards]
	key, value := tag+strconv.Itoa(id), eventloop.Costly+label(id)
	store := func(p redis.Pipeliner) error {
		p.Set(ctx, key, value, 0)
		p.Incr(ctx, tag+"count")
		return nil
	}
	switch c {
	case get:
		return client.Get(ctx, tag+source).Err()
	case set:
		return client.Set(ctx, key, value, 0).Err()
	case mget:
		return client.MGet(ctx, tags[0]+source, tags[1]+"a", tags[2]+"b").Err()
	case pipeline:
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.Get(ctx, tags[0]+source)
			p.Set(ctx, tags[1]+"a", label(id), 0)
			p.Exists(ctx, tags[2]+"b")
			return nil
		})
		return err
	case transaction:
		_, err := client.TxPipelined(ctx, store)
		return err
	case script:
		// Run would send the costly byte twice after NOSCRIPT, and make the load depend on the client.
		return storeScript.Eval(ctx, client, []string{key}, value).Err()
	case watch:
		update := func(tx *redis.Tx) error {
			if err := tx.Exists(ctx, key).Err(); err != nil {
				return err
			}
			_, err := tx.TxPipelined(ctx, store)
			return err
		}
		if err := client.Watch(ctx, update, key); err != redis.TxFailedErr {
			return err
		}
		return client.Watch(ctx, update, key) // as each program must, whatever its client
	case xread:
		return client.XRead(ctx, &redis.XReadArgs{Streams: []string{tag + source, "0"}, Count: 1, Block: -1}).Err()
	case pop:
		return client.BLPop(ctx, time.Second, tag+source, tag+label(id)).Err()
	case largeSet:
		return client.Set(ctx, tag+"large", value+largeValue, 0).Err()
	}
	panic(fmt.Sprint("unknown call ", c))
}

// fill stores what the calls read, so that each of them has a result at once.
func (r *rig) fill() {
	value := "v"
	if r.event == narrowLink {
		value = strings.Repeat("v", mediumSize)
	}
	for i, tag := range tags {
		args := []any{"set", tag + source, value}
		switch r.call {
		case xread:
			args = []any{"xadd", tag + source, "*", "field", value}
		case pop:
			args = []any{"rpush", tag + source}
			for range 3000 { // more than any cell takes from one list
				args = append(args, value)
			}
		}
		masters := r.servers.Masters()
		_, err := r.servers.Do(r.t.Context(), masters[i%len(masters)], args...)
		require.NoError(r.t, err)
	}
}
