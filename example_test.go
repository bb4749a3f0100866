package slotmesh_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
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

// UnlinkAll deletes the matching keys of all masters, one page of the scan at a time.
func ExampleClient_UnlinkAll() {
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
	deleted, err := client.UnlinkAll(ctx, "session:*")
	if err != nil {
		log.Fatalf("after %d keys: %v", deleted, err)
	}
	fmt.Println(deleted, "deleted,", client.DBSize(ctx).Val(), "left")
	// Output: 2 deleted, 1 left
}

// Each addr parameter adds a seed. Printed Options do not contain the password.
func ExampleParseURL() {
	opts, err := slotmesh.ParseURL("redis://ada:pa55@10.0.0.1:7000?addr=10.0.0.2:7000&read_timeout=2s")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(opts)
	fmt.Println(opts.ReadTimeout)
	// Output:
	// slotmesh.Options{Addrs: ["10.0.0.1:7000" "10.0.0.2:7000"], Username: "ada", Password: (set)}
	// 2s
}

// A command that never reached its node can be sent again. A command that may have been executed must not be sent
// again.
func ExampleSafeToRetry() {
	refused := &slotmesh.Error{Op: "incr", Addr: "10.0.0.1:7000", Slot: 42, Attempts: 1, Outcome: routing.NotExecuted, Err: errors.New("connection refused")}
	broke := &slotmesh.Error{Op: "incr", Addr: "10.0.0.1:7000", Slot: 42, Attempts: 1, Err: context.DeadlineExceeded}
	for _, err := range []error{refused, broke} {
		fmt.Println(slotmesh.SafeToRetry(err), err)
	}
	// Output:
	// true incr (slot 42) at 10.0.0.1:7000, not executed: connection refused
	// false incr (slot 42) at 10.0.0.1:7000, unknown: context deadline exceeded
}

func ExampleUpdate() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	type Cart struct{ Apples int }
	addApples := func(n int) (Cart, error) {
		// The cart gets no time to live. It would count from the first apple, even while the cart is in use.
		return slotmesh.Update(ctx, client, batch.JSONCodec[Cart]{}, "cart:1", 0, func(cart Cart, found bool) (Cart, error) {
			cart.Apples += n
			switch {
			case cart.Apples < 0:
				return cart, errors.New("too few apples")
			case cart.Apples == 0:
				return cart, slotmesh.DeleteKey
			}
			return cart, nil
		})
	}
	fmt.Println(addApples(2))
	fmt.Println(addApples(3))
	_, err = addApples(-6)
	fmt.Println(err)
	fmt.Println(addApples(-5))
	fmt.Println(client.Exists(ctx, "cart:1").Val())
	// Output:
	// {2} <nil>
	// {5} <nil>
	// too few apples
	// {0} <nil>
	// 0
}

// A loop follows its channel to another master, and learns that it may have missed messages on the way.
func ExampleClient_SMessages() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	orders := client.SMessages(ctx, "orders")
	if err := cluster.Migrate(ctx, hashtag.Slot("orders"), cluster.Masters()[2]); err != nil {
		log.Fatal(err)
	}
	for m, err := range orders {
		if errors.Is(err, slotmesh.ErrMessagesLost) {
			fmt.Println("reload", m.Channel)
			client.SPublish(ctx, "orders", "tea")
			continue
		}
		fmt.Println(m.Payload, err)
		break
	}
	// Output:
	// reload orders
	// tea <nil>
}

// The subscription is active when Messages returns, so the loop gets the answer to a request that is sent before it begins.
func ExampleClient_Messages() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	answers := client.Messages(ctx, "answers")
	client.Publish(ctx, "answers", "42")
	for m, err := range answers {
		fmt.Println(m.Channel, m.Payload, err)
		break // unsubscribes
	}
	// Output: answers 42 <nil>
}

// If the slot of a channel moves to another master, the client subscribes there. The subscriber then receives another
// *redis.Subscription, because messages may have been lost during the move.
func ExampleClient_SSubscribe() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	events := client.SSubscribe(ctx, "orders").ChannelWithSubscriptions()
	fmt.Println(<-events)
	client.SPublish(ctx, "orders", "tea")
	fmt.Println((<-events).(*redis.Message).Payload)

	if err := cluster.Migrate(ctx, hashtag.Slot("orders"), cluster.Masters()[2]); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-events) // confirmation of the new subscription; messages published before it may be lost
	client.SPublish(ctx, "orders", "cake")
	fmt.Println((<-events).(*redis.Message).Payload)
	// Output:
	// ssubscribe: orders
	// tea
	// ssubscribe: orders
	// cake
}

// Code that was written for one server sees the keys of all shards.
func ExampleClient_RedisOptions() {
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	ctx := context.Background()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()

	rdb := redis.NewClient(client.RedisOptions())
	defer rdb.Close()
	if err := rdb.MSet(ctx, "a", 1, "b", 2, "c", 3).Err(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(rdb.DBSize(ctx).Result())
	// Output: 3 <nil>
}

// A slot moves to another node. The log shows how the client follows the redirection.
func ExampleLogTrace() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{Masters: 2, InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	logger := slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{
		Level:       slog.LevelDebug,
		ReplaceAttr: withoutTimes,
	}))
	trace := slotmesh.LogTrace(logger)
	trace.Refresh = nil // do not log refreshes
	redirects := 0
	count := &slotmesh.Trace{Redirect: func(routing.Redirect) { redirects++ }}
	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: cluster.Dialer}, func(o *slotmesh.Options) {
		o.RefreshInterval = -1
		o.Trace = trace.With(count)
	})
	defer client.Close()
	if err := client.Refresh(ctx); err != nil { // load the slot map before the slot moves
		log.Fatal(err)
	}

	slot := hashtag.Slot("user:1")
	if err := cluster.Migrate(ctx, slot, cluster.Masters()[0]); err != nil {
		log.Fatal(err)
	}
	client.Set(ctx, "user:1", "Ada", 0)
	logger.Info("done", "redirects", redirects)
	// Output:
	// level=INFO msg="slotmesh: slot map changed" shards=2 nodes=2 change="0-8191: nobody to 127.0.0.1:10000, 8192-16383: nobody to 127.0.0.1:10001; joined 127.0.0.1:10000, 127.0.0.1:10001"
	// level=DEBUG msg="slotmesh: redirected" kind=MOVED op=set slot=10778 from=127.0.0.1:10001 to=127.0.0.1:10000 hop=1
	// level=INFO msg="slotmesh: slot map changed" shards=2 nodes=2 change="10778: 127.0.0.1:10001 to 127.0.0.1:10000"
	// level=INFO msg=done redirects=1
}

// withoutTimes removes the times and durations, which differ in each run.
func withoutTimes(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey || a.Value.Kind() == slog.KindDuration {
		return slog.Attr{}
	}
	return a
}
