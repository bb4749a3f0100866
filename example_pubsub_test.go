package slotmesh_test

import (
	"context"
	"fmt"
	"log"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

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
