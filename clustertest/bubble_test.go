//go:build integration

package clustertest_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// outputOfFailure runs the test again in a process of its own, where it calls body. That process must fail.
func outputOfFailure(t *testing.T, body func(), env ...string) string {
	t.Helper()
	const variable = "CLUSTERTEST_CHILD"
	if os.Getenv(variable) != "" {
		body()
		t.SkipNow()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	child.Env = append(append(os.Environ(), variable+"=1", "SLOTMESH_SEED="), env...)
	output, err := child.CombinedOutput()
	require.NoError(t, ctx.Err(), "the test hangs")
	require.Error(t, err, "%s", output)
	return string(output)
}

// go-redis leaves a goroutine that sleeps after each reload of the slots.
func TestBubbleOutlastsTheGoroutinesOfGoRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true})
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: c.Dialer})
		defer client.Close()
		require.NoError(t, client.Set(t.Context(), "session:1", "Ada", 0).Err())
		client.ReloadState(t.Context())
		synctest.Wait()
	})
}

// The callers need go-redis's lock for the handshake, and wait for its pool with timers that outlive the bubble.
func TestManyCallersOfGoRedisWorkWithLatencyInOneBubbleAfterAnother(t *testing.T) {
	const callers = 50
	for _, standalone := range []bool{true, false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Standalone: standalone, InMemory: true})
			for _, addr := range c.Addrs() {
				require.NoError(t, c.Latency(addr, 10*time.Millisecond))
			}
			client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: c.Addrs(), Dialer: c.Dialer, PoolSize: 10})
			defer client.Close()
			var running sync.WaitGroup
			for range callers {
				running.Go(func() { assert.NoError(t, client.Incr(t.Context(), "visits").Err()) })
				time.Sleep(time.Millisecond)
			}
			running.Wait()
			require.EqualValues(t, callers, client.IncrBy(t.Context(), "visits", 0).Val())
		})
	}
}

// The earlier test has not called Start, like one on a real server.
func TestGoRedisWaitsForItsPoolInABubbleAfterATestInRealTime(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would drop the pooled timers by chance
	const callers = 20
	cfg := clustertest.Config{Standalone: true, InMemory: true}
	waitForThePool := func(t *testing.T, c *clustertest.Cluster) {
		require.NoError(t, c.Latency(c.Addr(), 10*time.Millisecond))
		client := redis.NewClient(&redis.Options{Addr: c.Addr(), Dialer: c.Dialer, PoolSize: 1})
		defer client.Close()
		require.NoError(t, client.Ping(t.Context()).Err())
		var running sync.WaitGroup
		for range callers {
			running.Go(func() { assert.NoError(t, client.Incr(t.Context(), "visits").Err()) })
		}
		running.Wait()
		require.Positive(t, client.PoolStats().WaitCount)
	}
	inBubble := func(t *testing.T) { waitForThePool(t, clustertest.Start(t, cfg)) }
	inRealTime, err := clustertest.New(cfg)
	require.NoError(t, err)
	defer inRealTime.Close()

	synctest.Test(t, inBubble) // makes the result independent of earlier calls of Start
	waitForThePool(t, inRealTime)
	synctest.Test(t, inBubble)
}

func TestHeavy_ClientThatStopsVirtualTimeFailsWithTheWayOut(t *testing.T) {
	integration.Require(t) // waits for ten seconds
	t.Parallel()
	output := outputOfFailure(t, func() {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
			require.NoError(t, c.Latency(c.Addr(), time.Second))
			subscriber := redis.NewClient(&redis.Options{Addr: c.Addr(), Dialer: c.Dialer}).Subscribe(t.Context())
			go subscriber.Subscribe(t.Context(), "news") // holds a mutex during the handshake
			synctest.Wait()
			_ = subscriber.Close()
		})
	})
	require.Contains(t, output, "virtual time stands still, because go-redis waits")
	require.Contains(t, output, "run this test in real time")
	require.Contains(t, output, "(*PubSub).Close")
}

// Such a test cannot sleep, but need not.
func TestBubbleEndsWhileAGoroutineWaitsForTheOutside(t *testing.T) {
	outside := make(chan struct{})
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { close(outside) }) // runs after the cleanup of Start
		go func() { <-outside }()
		c := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
		client := redis.NewClient(&redis.Options{Addr: c.Addr(), Dialer: c.Dialer})
		defer client.Close()
		require.NoError(t, client.Set(t.Context(), "name", "Ada", 0).Err())
		for stacks := make([]byte, 1<<20); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("[chan receive, synctest")); {
			runtime.Gosched() // synctest.Wait would not return
		}
	})
}
