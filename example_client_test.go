package slotmesh_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// MSet and MGet take keys from anywhere in the cluster. Package clustertest stands in for your servers.
func Example() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	if err := client.MSet(ctx, "user:1", "Ada", "user:2", "Grace").Err(); err != nil {
		log.Fatal(err)
	}
	names, err := client.MGet(ctx, "user:1", "user:2", "user:3").Result()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(names)
	// Output: [Ada Grace <nil>]
}

// NewClusterClient takes the options of go-redis, and connects at the first command. It finds the other nodes from one address.
func ExampleNewClusterClient() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	var client redis.UniversalClient = slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()[:1]})
	defer client.Close()

	fmt.Println(client.Incr(ctx, "visits").Result())
	// Output: 1 <nil>
}

// The client follows the Sentinels to a new master.
func ExampleNewFailoverClient() {
	servers, err := clustertest.New(clustertest.Config{Replicas: 1, Sentinels: 3})
	if err != nil {
		log.Fatal(err)
	}
	defer servers.Close()
	ctx := context.Background()

	client := slotmesh.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: servers.Sentinels()})
	defer client.Close()
	if err := client.Set(ctx, "order:42", "paid", 0).Err(); err != nil {
		log.Fatal(err)
	}

	master, replica := servers.Addrs()[0], servers.Addrs()[1]
	if err := servers.Kill(master); err != nil {
		log.Fatal(err)
	}
	if err := servers.Promote(ctx, replica); err != nil {
		log.Fatal(err)
	}
	fmt.Println(client.Get(ctx, "order:42").Result())
	// Output: paid <nil>
}

// NewWith adds settings that the options of go-redis lack.
func ExampleNewWith() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: cluster.Addrs()}, func(o *slotmesh.Options) {
		o.Retry.MaxWait = 30 * time.Second // calls without a deadline wait for a whole failover
	})
	defer client.Close()

	fmt.Println(client.Ping(ctx).Result())
	// Output: PONG <nil>
}

// The withdrawal is written only if nobody has changed the balance since it was read. The hash tag {user:1} puts both keys
// into one slot.
func ExampleClient_Watch() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	if err := client.Set(ctx, "{user:1}:balance", 100, 0).Err(); err != nil {
		log.Fatal(err)
	}
	withdraw := func(tx *redis.Tx) error {
		balance, err := tx.Get(ctx, "{user:1}:balance").Int()
		if err != nil {
			return err
		}
		_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, "{user:1}:balance", balance-10, 0)
			p.RPush(ctx, "{user:1}:log", "withdrew 10")
			return nil
		})
		return err
	}
	if err := client.Watch(ctx, withdraw, "{user:1}:balance"); err != nil {
		log.Fatal(err) // after redis.TxFailedErr, nothing was written, and you can call Watch again
	}
	fmt.Println(client.Get(ctx, "{user:1}:balance").Result())
	// Output: 90 <nil>
}

// ScanAll reads the matching keys of all masters. They come in no order, and a key may come twice.
func ExampleClient_ScanAll() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	if err := client.MSet(ctx, "session:1", "Ada", "session:2", "Grace", "page:home", "Welcome").Err(); err != nil {
		log.Fatal(err)
	}
	var keys []string
	for key, err := range client.ScanAll(ctx, "session:*") {
		if err != nil {
			log.Fatal(err)
		}
		keys = append(keys, key)
	}
	slices.Sort(keys)
	fmt.Println(slices.Compact(keys))
	// Output: [session:1 session:2]
}
