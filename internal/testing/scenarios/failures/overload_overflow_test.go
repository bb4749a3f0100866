//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// inLoops lets workers call until the returned function is called.
func inLoops(t *testing.T, workers int, call loadCall) (stop func()) {
	var running sync.WaitGroup
	var calls atomic.Int64
	var stopped atomic.Bool
	for range workers {
		running.Go(func() {
			for !stopped.Load() && assert.NoError(t, call(context.Background(), int(calls.Add(1)))) {
			}
		})
	}
	return func() { stopped.Store(true); running.Wait() }
}

func openConns(client *slotmesh.Client) (n int) {
	for _, node := range client.Stats().Nodes {
		n += node.Conns
	}
	return n
}

// An export reads each key once, so no earlier reply tells the client that the next one is large.
func TestSmallReadsOvertakeAnExport(t *testing.T) {
	for name, cfg := range map[string]clustertest.Config{"TCP": aPlainServer, "TLS": {Standalone: true, TLS: clustertest.ValidCertificate}} {
		withBusyRig(t, name, cfg, func(t *testing.T, r *busyRig) {
			const rows = 150
			client, row := r.connect(), strings.Repeat("v", 200<<10)
			for i := range rows {
				require.NoError(t, r.Set(t.Context(), fmt.Sprint("row", i), row))
			}
			r.arrive(50, time.Second, 0, getting(client, otherKey)).requireNoFailure(t, "before the export")
			before := openConns(client)

			require.NoError(t, r.Bandwidth(r.busy, 5<<20))
			stop := inLoops(t, 8, func(ctx context.Context, i int) error { return client.Get(ctx, fmt.Sprint("row", i%rows)).Err() })
			time.Sleep(300 * time.Millisecond)
			requests := r.arrive(50, 4*time.Second, 200*time.Millisecond, getting(client, otherKey))
			failed := len(requests.failures())
			stop()
			require.LessOrEqual(t, failed, requests.calls/10)

			r.arrive(50, 25*time.Second, 0, getting(client, otherKey)).requireNoFailure(t, "after the export")
			require.LessOrEqual(t, openConns(client), before+2, "the calls share a connection again")
		})
	}
}

// Valkey Search answers a write to an indexed key only after its threads have updated the index, and holds the connection meanwhile.
func TestWritesThatHoldTheirConnectionRunSideBySide(t *testing.T) {
	withBusyRig(t, "indexed writes", aPlainServer, func(t *testing.T, r *busyRig) {
		const workers, indexing = 16, 4 * time.Millisecond
		client := r.connect()
		r.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "hset"}, Count: -1, Delay: indexing})
		var indexed atomic.Int64
		defer inLoops(t, workers, func(ctx context.Context, i int) error {
			defer indexed.Add(1)
			return client.HSet(ctx, fmt.Sprint("doc", i%100), "title", i).Err()
		})()
		time.Sleep(time.Second)
		indexed.Store(0)
		others := r.arrive(50, time.Second, 0, counting(client))
		others.requireNoFailure(t, "beside the indexed writes")
		require.Greater(t, indexed.Load(), 4*int64(time.Second/indexing), "one connection would index one document at a time")
	})
}

// A caller whose SET NX has timed out deletes the key, so that no lock stays behind.
func TestNoWriteOvertakesOneThatWasGivenUp(t *testing.T) {
	withBusyRig(t, "lock", aPlainServer, func(t *testing.T, r *busyRig) {
		ctx, client := t.Context(), r.connect(harness.NoWriteGrace)
		require.NoError(t, watchAndIncrement(ctx, client, "n", nothing)) // leaves an idle connection
		require.NoError(t, client.Incr(ctx, "n").Err())
		r.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}, Delay: 60 * time.Millisecond})
		hasty, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, client.SetNX(hasty, "lock", 1, time.Hour).Err(), context.DeadlineExceeded)
		require.EqualValues(t, 1, client.Del(ctx, "lock").Val())
	})
}

// A call in a short turn of the node can seem to overtake one that has also waited for a long turn. So with uneven scripts, calls
// overflow with some seeds, and only PoolSize limits their connections.
func TestSlowCommandsOfAnotherClientOpenFewConnections(t *testing.T) {
	const poolSize, few = 20, 4
	for scripts, limit := range map[string]int{"even": few, "uneven": poolSize + few} {
		withBusyRig(t, scripts, aPlainServer, func(t *testing.T, r *busyRig) {
			client := slotmesh.NewClient(&redis.Options{Addr: r.busy, Dialer: r.dial, PoolSize: poolSize})
			defer client.Close()
			r.arrive(400, time.Second, 0, getting(client, busyKey)).requireNoFailure(t, "at first")
			before := dialsOf(client)
			r.Even.Store(scripts == "even")
			r.Neighbour.Store(true)
			r.arrive(400, 5*time.Second, 0, getting(client, busyKey)).requireNoFailure(t, "beside the neighbour")
			require.LessOrEqual(t, int(dialsOf(client)-before), limit, "a connection for each call would make about 50")
		})
	}
}

// A sharding proxy answers each connection in order, so a request for its slow shard holds up all that follow it.
func TestSlowShardBehindAProxyLeavesTheOthersAlone(t *testing.T) {
	for _, command := range []string{"get", "incr"} {
		withBusyRig(t, command, aPlainServer, func(t *testing.T, r *busyRig) {
			client := r.connect()
			time.AfterFunc(3*time.Second, r.Hold(clustertest.Selector{Key: "slow"}).Release)
			healthy := r.arrive(100, 3*time.Second, 500*time.Millisecond, func(ctx context.Context, i int) error {
				if i%10 == 0 {
					_ = client.Do(ctx, command, "slow")
					return nil
				}
				return client.Do(ctx, command, "healthy").Err()
			})
			t.Logf("%d of %d calls failed", len(healthy.failures()), healthy.calls)
			require.Less(t, len(healthy.failures()), healthy.calls/5, "only those that were already sent behind a slow one")
		})
	}
}
