package clustertest_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// allow is the code under test: it allows a user three calls in a minute. Without the transaction, a fault between INCR
// and EXPIRE could leave a counter that never expires, and block the user for ever.
func allow(ctx context.Context, client redis.Cmdable, user string) bool {
	tx := client.TxPipeline()
	calls := tx.Incr(ctx, "calls:"+user)
	tx.ExpireNX(ctx, "calls:"+user, time.Minute)
	_, err := tx.Exec(ctx)
	return err == nil && calls.Val() <= 3
}

func checkNoUserStaysBlocked(t *testing.T) {
	clustertest.Simulate(t, clustertest.SimOptions{Runs: 20}, func(t *clustertest.Sim) {
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
		t.Cleanup(func() { _ = client.Close() })
		t.Go(func() { // the faults begin
			for range 4 {
				allow(t.Context(), client, "ann")
			}
		})
		t.Settle()              // waits for the function, ends the faults, and lets the cluster heal
		time.Sleep(time.Minute) // in virtual time
		if !allow(t.Context(), client, "ann") {
			t.Error("ann is still blocked")
		}
	})
}

// Simulate checks a rate limiter under lost replies, failovers and moving slots. It needs the *testing.T of a test, so
// this example does not run by itself.
func ExampleSimulate() {
	var t *testing.T // the parameter of your test function
	checkNoUserStaysBlocked(t)
}
