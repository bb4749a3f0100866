package batch_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/slotmap"
)

// newCluster starts three masters in this process, and returns a client for them.
func newCluster() (client *slotmesh.Client, cluster *clustertest.Cluster, end func()) {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	client = slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	return client, cluster, func() {
		_ = client.Close()
		_ = cluster.Close()
	}
}

// The keys may be anywhere in the cluster.
func Example() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	_, err := batch.MSet(ctx, client, []batch.Pair{
		{Key: "user:1", Value: "Ada"},
		{Key: "user:2", Value: "Alan"},
		{Key: "user:3", Value: "Grace"},
	})
	if err != nil {
		log.Fatal(err)
	}
	users, err := batch.MGet(ctx, client, []string{"user:1", "user:2", "user:3"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(users.Map())
	// Output:
	// map[user:1:Ada user:2:Alan user:3:Grace]
}

// A missing key is not an error.
func ExampleMGet() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()
	client.Set(ctx, "user:1", "Ada", 0)

	users, err := batch.MGet(ctx, client, []string{"user:1", "user:2"})
	if users == nil {
		log.Fatal(err) // bad arguments: nothing was sent
	}
	for key, user := range users.All() {
		switch {
		case user.Err != nil:
			fmt.Println(key, "could not be read:", user.Err)
		case user.OK:
			fmt.Println(key, "is", user.Data)
		default:
			fmt.Println(key, "is missing")
		}
	}
	// Output:
	// user:1 is Ada
	// user:2 is missing
}

// If some keys fail, the others are still written. The error tells which keys failed, why, and
// whether they may have been written anyway.
func ExamplePartialError() {
	ctx := context.Background()
	client, cluster, end := newCluster()
	defer end()
	cluster.Fault(clustertest.Fault{ // one node closes the connection before it answers
		Match: clustertest.Selector{Command: "set", Key: "user:2"}, Kind: clustertest.ResetReply,
	})

	done, err := batch.MSet(ctx, client, []batch.Pair{
		{Key: "user:1", Value: "Ada"},
		{Key: "user:2", Value: "Alan"},
		{Key: "user:3", Value: "Grace"},
	})
	if partial, ok := errors.AsType[*batch.PartialError](err); ok {
		for _, cause := range partial.Causes() {
			fmt.Println(len(cause.Keys), "of", partial.Total, "keys failed, outcome", cause.Outcome)
		}
	}
	fmt.Println(done.Count(), "were set")
	// Output:
	// 1 of 3 keys failed, outcome unknown
	// 2 were set
}

// Retry sends only the failed keys again.
func ExampleOutcomes_Retry() {
	ctx := context.Background()
	client, cluster, end := newCluster()
	defer end()
	cluster.Fault(clustertest.Fault{
		Match: clustertest.Selector{Command: "set", Key: "user:2"},
		Kind:  clustertest.Answer, Reply: "-OOM command not allowed when used memory > 'maxmemory'.\r\n",
	})

	done, err := batch.MSet(ctx, client, []batch.Pair{{Key: "user:1", Value: "Ada"}, {Key: "user:2", Value: "Alan"}})
	if done == nil {
		log.Fatal(err) // bad arguments: nothing was sent
	}
	fmt.Println(err)
	if err != nil {
		err = done.Retry(ctx, client)
	}
	fmt.Println(done.Count(), "were set, error", err)
	// Output:
	// mset: 1 of 2 keys failed; position 1: OOM command not allowed when used memory > 'maxmemory'.
	// 2 were set, error <nil>
}

// Keys with the same hash tag share a slot, so Native can send them in one atomic command. If the keys are in
// different slots, Native returns an error.
func ExampleWithStrategy() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	_, err := batch.MSet(ctx, client, []batch.Pair{
		{Key: "{order:7}:state", Value: "paid"},
		{Key: "{order:7}:total", Value: "19.90"},
	}, batch.WithStrategy(batch.Native))
	fmt.Println("all or nothing:", err)

	_, err = batch.MGet(ctx, client, []string{"order:7", "order:8"}, batch.WithStrategy(batch.Native))
	fmt.Println(errors.Is(err, slotmesh.ErrCrossSlot))
	// Output:
	// all or nothing: <nil>
	// true
}

// Commands of any kind can be sent together. Each has its own type of reply.
func ExampleDo() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	visits := redis.NewIntCmd(ctx, "incr", "visits:home")
	name := redis.NewStringCmd(ctx, "hget", "user:1", "name")
	_, err := batch.Do(ctx, client, []redis.Cmder{
		redis.NewIntCmd(ctx, "hset", "user:1", "name", "Ada"),
		name,
		visits,
		redis.NewBoolCmd(ctx, "expire", "visits:home", 3600),
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(name.Val(), visits.Val())
	// Output:
	// Ada 1
}

// A plan tells the cost of a call before anything is sent.
func ExampleNewPlan() {
	keys := []string{"user:1", "user:2", "user:3", "{user:1}:mail", "user:4"}
	fmt.Print(batch.NewPlan(exampleMap(), keys)) // with a client, use client.SlotMap() as the map
	// Output:
	// 5 keys in 4 slots on 3 of 3 masters, skew 1.80
	//   10.0.0.1:7000         1 key in 1 slot
	//   10.0.0.2:7000         3 keys in 2 slots
	//   10.0.0.3:7000         1 key in 1 slot
	// Auto picks parallel
	//   serial                5 requests, 5 waits
	//   pipelined             4 requests, 3 waits
	//   parallel              4 requests, 1 wait
}

func exampleMap() *slotmap.Map {
	m, err := slotmap.Parse([]any{
		[]any{int64(0), int64(5460), []any{"10.0.0.1", int64(7000)}},
		[]any{int64(5461), int64(10922), []any{"10.0.0.2", int64(7000)}},
		[]any{int64(10923), int64(16383), []any{"10.0.0.3", int64(7000)}},
	}, "10.0.0.1:7000")
	if err != nil {
		log.Fatal(err)
	}
	return m
}

// A stream can process millions of keys, but keeps only a few thousand in memory.
func ExampleMGetSeq() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()
	numbers := func(yield func(batch.Pair) bool) { // a real program may read the pairs from a file
		for i := range 10_000 {
			if !yield(batch.Pair{Key: fmt.Sprint("n:", i), Value: fmt.Sprint(i)}) {
				return
			}
		}
	}

	for key, err := range batch.MSetSeq(ctx, client, numbers) {
		if err != nil {
			log.Fatal(key, ": ", err)
		}
	}
	keys := slices.Values([]string{"n:7", "n:10000", "n:9999"}) // a real program may get the keys from SCAN
	for key, v := range batch.MGetSeq(ctx, client, keys) {
		fmt.Printf("%s %t %q\n", key, v.OK, v.Data)
	}
	// Output:
	// n:7 true "7"
	// n:10000 false ""
	// n:9999 true "9999"
}
