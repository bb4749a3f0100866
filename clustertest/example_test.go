package clustertest_test

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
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
