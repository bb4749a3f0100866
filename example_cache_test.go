package slotmesh_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func ExampleClient_GetOrLoad() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: cluster.Addrs()}, func(o *slotmesh.Options) {
		o.Cache = &slotmesh.CacheOptions{}
	})
	defer client.Close()

	database := map[int]string{1: "Ada"}
	load := func(context.Context) (string, error) { return database[1], nil }
	fmt.Println(client.GetOrLoad(ctx, "user:1", time.Hour, load))

	database[1] = "Grace"
	client.Del(ctx, "user:1")
	fmt.Println(client.GetOrLoad(ctx, "user:1", time.Hour, load))
	// Output:
	// Ada <nil>
	// Grace <nil>
}
