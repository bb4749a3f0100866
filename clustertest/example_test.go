package clustertest_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

// A session survives an outage, and then expires. In a test, use Start in place of New and Close.
func Example_outageAndExpiry() {
	ctx := context.Background()
	server, _ := clustertest.New(clustertest.Config{Standalone: true})
	defer server.Close()
	client := slotmesh.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	client.Set(ctx, "session", "Ada", time.Hour)

	_ = server.Kill(server.Addr())
	fmt.Println("fails:", client.Get(slotmesh.WithMaxWait(ctx, 0), "session").Err() != nil)
	_ = server.RestartWithData(ctx, server.Addr())
	fmt.Println(client.Get(ctx, "session"))
	server.FastForward(2 * time.Hour)
	fmt.Println(client.Get(ctx, "session"))
	// Output:
	// fails: true
	// get session: Ada
	// get session: redis: nil
}

// A master dies, and its replica takes over. The client finds the new master by itself. In a test, use Start in place
// of New and Close.
func ExampleCluster_ReplaceMaster() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{Replicas: 1})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()
	fmt.Println(client.Set(ctx, "session", "Ada", 0))

	slot := hashtag.Slot("session")
	newMaster, err := cluster.ReplaceMaster(ctx, client.SlotMap().Master(slot))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(client.Get(ctx, "session"))
	fmt.Println("the client uses the new master:", client.SlotMap().Master(slot) == newMaster)
	// Output:
	// set session Ada: OK
	// get session: Ada
	// the client uses the new master: true
}
