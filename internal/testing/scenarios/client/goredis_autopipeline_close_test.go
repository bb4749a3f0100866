//go:build integration

package client_test

import (
	"context"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// In virtual time, no batch may wait for an earlier one. go-redis takes the timer for that wait from a global pool, and
// a timer that moves from one bubble to another ends the process.

type ending func(context.Context, *slotmesh.Client) error

func drain(ctx context.Context, client *slotmesh.Client) error { return client.Drain(ctx) }

// forEachEnding runs a test with Close and with Drain.
func forEachEnding(t *testing.T, test func(c *harness.Cluster, client *slotmesh.Client, end ending)) {
	for name, end := range map[string]ending{
		"Close": func(_ context.Context, client *slotmesh.Client) error { return client.Close() },
		"Drain": drain,
	} {
		t.Run(name, func(t *testing.T) {
			withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) { test(c, c.Connect(), end) })
		})
	}
}

// beginEnding returns when `end` waits. The channel gets its result.
func beginEnding(ctx context.Context, client *slotmesh.Client, end ending) <-chan error {
	result := make(chan error, 1)
	go func() { result <- end(ctx, client) }()
	synctest.Wait()
	return result
}

// delayCommands makes each command wait before it reaches the router.
func delayCommands(client *slotmesh.Client, d time.Duration) {
	client.AddHook(callingHook(func() { time.Sleep(d) }))
}

func TestClosingSendsTheQueuedCommandsOfAnAutoPipeliner(t *testing.T) {
	for name, queue := range map[string]func(c *harness.Cluster, client *slotmesh.Client){
		"asynchronous": func(c *harness.Cluster, client *slotmesh.Client) { oneBatch(c.T, client).Incr(c.Context(), "n") },
		"beside a blocked command of the other kind": func(c *harness.Cluster, client *slotmesh.Client) {
			auto, err := client.AutoPipeline()
			require.NoError(c.T, err)
			go auto.BLPop(c.Context(), time.Second, "empty")
			synctest.Wait()
			oneBatch(c.T, client).Incr(c.Context(), "n")
		},
		"behind a hook that makes a call of its own": func(c *harness.Cluster, client *slotmesh.Client) {
			var called atomic.Bool
			client.AddHook(callingHook(func() {
				if !called.Swap(true) {
					assert.NoError(c.T, client.Ping(context.Background()).Err())
				}
			}))
			oneBatch(c.T, client).Incr(c.Context(), "n")
		},
		"replaced while its user closes it": func(c *harness.Cluster, client *slotmesh.Client) {
			auto := oneBatch(c.T, client)
			auto.Incr(c.Context(), "n")
			go auto.Close()
			synctest.Wait()
			require.NotSame(c.T, auto, oneBatch(c.T, client))
		},
		"from another auto-pipeliner": func(c *harness.Cluster, client *slotmesh.Client) {
			first, err := client.AutoPipeline()
			require.NoError(c.T, err)
			auto, err := first.AsyncAutoPipeline()
			require.NoError(c.T, err)
			auto.Incr(c.Context(), "n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachEnding(t, func(c *harness.Cluster, client *slotmesh.Client, end ending) {
				delayCommands(client, 5*time.Second)
				queue(c, client)
				require.NoError(c.T, end(c.Context(), client))
				require.Equal(c.T, "1", c.Client.Get(c.Context(), "n").Val())
			})
		})
	}
}

func TestCloseSendsThePendingCommandsOfTheSynchronousAutoPipeliner(t *testing.T) {
	for name, queue := range map[string]func(c *harness.Cluster, client *slotmesh.Client){
		"queued": func(c *harness.Cluster, client *slotmesh.Client) {
			auto, err := client.AutoPipeline()
			require.NoError(c.T, err)
			go auto.Incr(c.Context(), "n")
			synctest.Wait()
		},
		"Do, which bypasses the queue": func(c *harness.Cluster, client *slotmesh.Client) {
			auto, err := client.AutoPipeline()
			require.NoError(c.T, err)
			go auto.Do(c.Context(), "incr", "n")
			synctest.Wait()
		},
		"while its user closes it": func(c *harness.Cluster, client *slotmesh.Client) {
			auto, err := client.AutoPipeline()
			require.NoError(c.T, err)
			go auto.Incr(c.Context(), "n")
			synctest.Wait()
			go auto.Close()
			synctest.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
				client := c.Connect()
				delayCommands(client, 5*time.Second)
				queue(c, client)
				require.NoError(c.T, client.Close())
				require.Equal(c.T, "1", c.Client.Get(c.Context(), "n").Val())
			})
		})
	}
}

func TestHeldCallUsesTheAutoPipelinersDuringShutdown(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		client := c.Connect()
		held, release, err := client.Hold(c.Context())
		require.NoError(c.T, err)
		result := beginEnding(c.Context(), client, drain)
		for _, get := range []func() (*redis.AutoPipeliner, error){client.AutoPipeline, client.AsyncAutoPipeline} {
			auto, err := get()
			require.NoError(c.T, err)
			require.NoError(c.T, auto.Do(held, "incr", "n").Err())
			require.ErrorIs(c.T, auto.Incr(c.Context(), "n").Err(), slotmesh.ErrClosed)
		}
		release()
		require.NoError(c.T, <-result)
	})
}

// blockSynchronous starts an endless BLPOP on the synchronous auto-pipeliner.
func blockSynchronous(c *harness.Cluster, client *slotmesh.Client) *redis.AutoPipeliner {
	auto, err := client.AutoPipeline()
	require.NoError(c.T, err)
	go auto.BLPop(c.Context(), 0, "empty")
	synctest.Wait()
	return auto
}

func TestCloseLetsAHookOfTheSynchronousAutoPipelinerUseTheOther(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		client := c.Connect()
		auto, async := blockSynchronous(c, client), oneBatch(c.T, client)
		var called atomic.Bool
		delayCommands(client, 5*time.Second)
		client.AddHook(callingHook(func() {
			if !called.Swap(true) {
				async.Incr(context.Background(), "n")
			}
		}))
		go auto.Set(c.Context(), "k", "v", 0)
		synctest.Wait()
		require.NoError(c.T, client.Close())
		require.Equal(c.T, "1", c.Client.Get(c.Context(), "n").Val())
	})
}

func TestShortShutdownFlushesWhileCloseWaitsForABlockedCommand(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		client := c.Connect()
		blockSynchronous(c, client)
		incr := oneBatch(c.T, client).Incr(c.Context(), "n")
		closed := beginEnding(c.Context(), client, func(_ context.Context, client *slotmesh.Client) error { return client.Close() })
		defer func() { <-closed }()
		require.ErrorIs(c.T, client.Drain(c.Within(time.Millisecond)), context.DeadlineExceeded)
		require.NoError(c.T, incr.Err())
	})
}

func TestShutdownLetsAHookOfTheAsynchronousAutoPipelinerUseTheOther(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		client := c.Connect()
		auto, err := client.AutoPipeline()
		require.NoError(c.T, err)
		var called atomic.Bool
		delayCommands(client, 5*time.Second)
		client.AddHook(callingHook(func() {
			if !called.Swap(true) {
				auto.Incr(context.Background(), "n")
			}
		}))
		oneBatch(c.T, client).BLPop(c.Context(), time.Second, "empty")
		require.NoError(c.T, client.Drain(c.Context()))
		require.Equal(c.T, "1", c.Client.Get(c.Context(), "n").Val())
	})
}

// The client does not know this auto-pipeliner. The test needs real time, because go-redis waits for it in a sync.Once.
func TestCloseWaitsForADerivedAutoPipelinerThatItsUserIsClosing(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		t, client := c.T, c.Connect()
		delayCommands(client, 300*time.Millisecond)
		first, err := client.AutoPipeline()
		require.NoError(t, err)
		auto, err := first.AsyncAutoPipeline()
		require.NoError(t, err)
		incr := auto.Incr(c.Context(), "n")
		c.Callers.Go(func() { _ = auto.Close() })
		c.Eventually("it is closing", auto.IsClosed)
		require.NoError(t, client.Close())
		require.NoError(t, incr.Err())
	})
}

func TestSecondClosingWaitsForTheQueuedCommandsToo(t *testing.T) {
	forEachEnding(t, func(c *harness.Cluster, client *slotmesh.Client, end ending) {
		t, ctx := c.T, c.Context()
		delayCommands(client, 100*time.Millisecond)
		oneBatch(t, client).Incr(ctx, "n")
		first := beginEnding(ctx, client, end)
		require.NoError(t, end(ctx, client))
		require.Equal(t, "1", c.Client.Get(ctx, "n").Val())
		require.NoError(t, <-first)
	})
}

func TestCloseRefusesNewAutoPipeliners(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		t, ctx, client := c.T, c.Context(), c.Connect()
		delayCommands(client, 100*time.Millisecond)
		oneBatch(t, client).Incr(ctx, "n")
		result := beginEnding(ctx, client, func(_ context.Context, client *slotmesh.Client) error { return client.Close() })
		for _, get := range []func() (*redis.AutoPipeliner, error){client.AutoPipeline, client.AsyncAutoPipeline} {
			_, err := get()
			require.Equal(t, redis.ErrClosed, err)
		}
		require.NoError(t, <-result)
	})
}

func TestClosingEndsABlockedCommandOfAnAutoPipeliner(t *testing.T) {
	forEachEnding(t, func(c *harness.Cluster, client *slotmesh.Client, end ending) {
		t, start := c.T, time.Now()
		pop := oneBatch(t, client).BLPop(c.Context(), 0, "empty")
		go func() {
			for auto := oneBatch(t, client); ; time.Sleep(100 * time.Millisecond) {
				_, err := auto.Pipelined(c.Context(), func(p redis.Pipeliner) error { return p.Ping(c.Context()).Err() })
				if err != nil || auto.DBSize(c.Context()).Err() != nil {
					return
				}
			}
		}()
		synctest.Wait()
		defer time.Sleep(time.Second) // until that loop has ended
		if err := end(c.Within(time.Second), client); path.Base(t.Name()) == "Drain" {
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.ErrorIs(t, pop.Err(), slotmesh.ErrClosed)
		require.LessOrEqual(t, time.Since(start), 2*time.Second)
	})
}

func TestShutdownRefusesNewCallsWhileAnAutoPipelinerIsBlocked(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		t, ctx, client, start := c.T, c.Context(), c.Connect(), time.Now()
		blockSynchronous(c, client)
		result := beginEnding(ctx, client, drain)
		require.ErrorIs(t, client.Set(ctx, "k", "v", 0).Err(), slotmesh.ErrClosed)
		require.NoError(t, client.Close())
		require.ErrorIs(t, <-result, slotmesh.ErrClosed)
		require.LessOrEqual(t, time.Since(start), 2*time.Second)
	})
}

func TestShutdownReportsAnUnfinishedFlush(t *testing.T) {
	for name, cut := range map[string]func(c *harness.Cluster, client *slotmesh.Client){
		"by another Drain": func(c *harness.Cluster, client *slotmesh.Client) {
			require.ErrorIs(c.T, drain(c.Within(time.Second), client), context.DeadlineExceeded)
		},
		"by the limit of go-redis": func(*harness.Cluster, *slotmesh.Client) {},
	} {
		t.Run(name, func(t *testing.T) {
			withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
				client := c.Connect()
				delayCommands(client, 40*time.Second)
				incr := oneBatch(c.T, client).Incr(c.Context(), "n")
				result := beginEnding(c.Within(time.Minute), client, drain)
				cut(c, client)
				require.ErrorIs(c.T, <-result, slotmesh.ErrClosed)
				require.ErrorIs(c.T, incr.Err(), slotmesh.ErrClosed)
			})
		})
	}
}

func TestSubscriptionsOutlastTheFlushOfShutdown(t *testing.T) {
	withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
		t, ctx, client := c.T, c.Context(), c.Connect()
		sub := oneBatch(t, client).SSubscribe(ctx, "news")
		defer sub.Close()
		_, err := sub.Receive(ctx)
		require.NoError(t, err)
		oneBatch(t, client).SPublish(ctx, "news", "last")
		_, release, err := client.Hold(ctx)
		require.NoError(t, err)
		result := beginEnding(ctx, client, drain)
		message, err := sub.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.Equal(t, "last", message.Payload)
		release()
		require.NoError(t, <-result)
	})
}
