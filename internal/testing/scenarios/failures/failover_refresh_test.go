//go:build integration

package failures_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// requireRefresh calls the function `happen`, and checks that the client reloads the slot map soon afterwards. It also
// checks that the client does not reload the map before that call.
func requireRefresh(t *testing.T, happen func(c *harness.Cluster, client *slotmesh.Client), change ...func(*slotmesh.Options)) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		client, events := c.WatchConnected(append(change, harness.RetryForever)...)
		time.Sleep(time.Hour)
		events.Forget()
		before := client.Stats().Refreshes
		happen(c, client)
		time.Sleep(time.Minute)
		require.Positive(c.T, client.Stats().Refreshes-before)
		require.NotEmpty(c.T, events.Of(harness.Refreshed))
		require.LessOrEqual(c.T, len(events.Of(harness.Refreshed)), 15, "for a few seconds")
		before = client.Stats().Refreshes
		time.Sleep(time.Hour)
		require.Equal(c.T, before, client.Stats().Refreshes, "no more refreshes")
	})
}

// cutFirst breaks the connection to the first node.
func cutFirst(c *harness.Cluster, client *slotmesh.Client) error {
	c.Network.CutBeforeReply("cut")
	return client.Incr(c.T.Context(), harness.KeyOn(0, "cut")).Err()
}

func TestFailedDialRefreshesTheMap(t *testing.T) {
	requireRefresh(t, func(c *harness.Cluster, client *slotmesh.Client) {
		_ = cutFirst(c, client)
		c.Network.Refuse(c.Masters()[0], 1)
		require.NoError(c.T, client.Incr(c.T.Context(), harness.KeyOn(0, "n")).Err())
	})
}

func TestBrokenConnectionRefreshesTheMap(t *testing.T) {
	requireRefresh(t, func(c *harness.Cluster, client *slotmesh.Client) {
		harness.RequireUnknown(c.T, cutFirst(c, client))
	})
}

func TestReadTimeoutRefreshesTheMap(t *testing.T) {
	requireRefresh(t, func(c *harness.Cluster, client *slotmesh.Client) {
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Kind: clustertest.DropReply})
		harness.RequireUnknown(c.T, client.Incr(c.T.Context(), harness.KeyOn(0, "n")).Err())
	})
}

func TestDialTimeoutRefreshesTheMap(t *testing.T) {
	requireRefresh(t, func(c *harness.Cluster, client *slotmesh.Client) {
		_ = cutFirst(c, client)
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		require.Error(c.T, client.Incr(c.Within(3*time.Second), harness.KeyOn(0, "n")).Err())
		require.NoError(c.T, c.Resume(c.Masters()[0]))
	}, func(o *slotmesh.Options) { o.Breaker.SuspectAfter = -1 })
}

// suspectAfter is how long a node may leave a command unanswered before the client marks the node as suspect (possibly
// down).
const suspectAfter = 400 * time.Millisecond

func TestSuspicionRefreshesTheMap(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		client, events := c.WatchConnected(harness.RetryForever, harness.NoReadTimeout)
		time.Sleep(time.Hour)
		events.Forget()
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		done := make(chan error, 1)
		go func() { done <- client.Incr(c.T.Context(), harness.KeyOn(0, "n")).Err() }()
		time.Sleep(suspectAfter - 1)
		require.Empty(c.T, events.Of(harness.Refreshed))
		time.Sleep(time.Millisecond)
		synctest.Wait()
		require.Len(c.T, events.Of(harness.Refreshed), 1, "at once, from a node that answers")
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		require.NoError(c.T, <-done)
	})
}

func TestOpeningBreakerRefreshesTheMap(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		client, events := c.WatchConnected(harness.RetryForever, func(o *slotmesh.Options) { o.Breaker.SuspectAfter = -1 })
		time.Sleep(time.Hour)
		events.Forget()
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		synctest.Wait() // let the client notice the closed connection, so that it does not use it for the INCR
		require.ErrorIs(c.T, client.Incr(c.Within(3*time.Second), harness.KeyOn(0, "n")).Err(), routing.ErrCircuitOpen)
		down := events.Of(harness.Down)
		require.Len(c.T, down, 1)
		after := 0
		for _, r := range events.Of(harness.Refreshed) {
			if !r.At.Before(down[0].At) {
				after++
			}
		}
		require.Positive(c.T, after)
	})
}

func TestErrorsOfCommandsDoNotRefreshTheMap(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		client, events := c.WatchConnected(harness.RetryForever)
		time.Sleep(time.Hour)
		events.Forget()
		ctx := c.T.Context()
		require.Equal(c.T, redis.Nil, client.Get(ctx, harness.KeyOn(0, "missing")).Err())
		require.NoError(c.T, client.Set(ctx, harness.KeyOn(0, "text"), "text", 0).Err())
		require.Error(c.T, client.LPush(ctx, harness.KeyOn(0, "text"), 1).Err(), "WRONGTYPE")
		require.Error(c.T, client.Incr(ctx, harness.KeyOn(0, "text")).Err())
		held := c.Faults.Hold(clustertest.Selector{Command: "incr"})
		require.Error(c.T, client.Incr(c.Within(50*time.Millisecond), harness.KeyOn(0, "n")).Err(), "its own short deadline")
		time.Sleep(time.Minute) // the INCR stays unanswered, but the node still answers on other connections
		held.Release()
		for range 20 {
			require.NoError(c.T, client.Exists(ctx, harness.KeyOn(0, "text")).Err())
		}
		require.Empty(c.T, events.Of(harness.Suspect))
		require.Empty(c.T, events.Of(harness.BreakerOpened))
		require.LessOrEqual(c.T, len(events.Of(harness.Refreshed)), 1, "except for the connection that was silent for 5 s")
	})
}

func TestMapIsRefreshedEveryMinuteWithJitter(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		_, events := c.WatchConnected(harness.RetryForever, func(o *slotmesh.Options) { o.RefreshInterval = 0 })
		events.Forget()
		time.Sleep(time.Hour)
		seen := events.Of(harness.Refreshed)
		require.InDelta(c.T, 57, len(seen), 3)
		gaps := make(map[time.Duration]bool)
		for i := 1; i < len(seen); i++ {
			gap := seen[i].At.Sub(seen[i-1].At)
			require.GreaterOrEqual(c.T, gap, time.Minute)
			require.LessOrEqual(c.T, gap, time.Minute+6*time.Second)
			gaps[gap] = true
		}
		require.Greater(c.T, len(gaps), 40, "jittered")
	})
}

func TestRefreshesDoNotOverlap(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(150 * time.Millisecond)
		type span struct{ from, to time.Time }
		var spans []span
		client := c.Connect(func(o *slotmesh.Options) {
			o.Trace.Refresh = func(r routing.Refresh) {
				spans = append(spans, span{time.Now().Add(-r.Took), time.Now()})
			}
		})
		ctx, cancel := context.WithTimeout(c.T.Context(), 10*time.Second)
		defer cancel()
		var callers sync.WaitGroup
		for range 200 {
			callers.Go(func() {
				for ctx.Err() == nil {
					_ = client.Refresh(ctx)
				}
			})
		}
		callers.Wait()
		require.NoError(c.T, client.Close())
		c.T.Logf("200 callers, %d refreshes in 10 s", len(spans))
		require.Greater(c.T, len(spans), 10)
		for i := 1; i < len(spans); i++ {
			require.False(c.T, spans[i].from.Before(spans[i-1].to), "one begins after the other has ended")
		}
	})
}

func TestHeavy_FewQueriesForTheMapHoweverManyCallers(t *testing.T) {
	integration.Require(t) // slow
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		callers := integration.Size(100, 1000)
		for _, outage := range harness.Outages {
			c.SetLatency(longRoundTrip)
			client, events := c.WatchConnected(harness.RetryForever)
			queries := c.CountRequests(clustertest.Selector{Command: "cluster slots"})
			require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
			_, stop := c.StartLoops(client, callers, 700*time.Millisecond, func(i, turn int) int { return (i + turn) % 3 })
			time.Sleep(time.Second)
			first := queries.Hits()
			time.Sleep(2 * time.Second)
			c.T.Logf("%s: %d in the first second, %d in the next two; %d refreshes", outage.Name, first, queries.Hits()-first, len(events.Of(harness.Refreshed)))
			require.LessOrEqual(c.T, first, 5)
			require.LessOrEqual(c.T, queries.Hits()-first, 2*5)
			require.NoError(c.T, outage.End(c, c.Masters()[0]))
			c.SetLatency(longRoundTrip)
			stop()
			queries.Remove()
			require.NoError(c.T, client.Close())
		}
	})
}

func TestSeedsAreResolvedAgainWhenAllNodesAreGone(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		const name = "seeds.example:7000"
		next := clustertest.Start(c.T, clustertest.Config{InMemory: true, Port: 20000})
		var leads atomic.Pointer[string]
		leads.Store(&c.Masters()[0])
		client := harness.Connect(c.T, slotmesh.Options{
			Addrs: []string{name}, RefreshInterval: -1, NewClusterAfter: 100 * time.Millisecond,
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == name {
					addr = *leads.Load()
				}
				addr = strings.Replace(addr, "seeds.example", "127.0.0.1", 1)
				if addr >= "127.0.0.1:20000" {
					return next.Dial(ctx, addr)
				}
				return c.Faults.Dialer(ctx, network, addr)
			},
		})
		for i := range 3 {
			require.NoError(c.T, client.Set(c.T.Context(), harness.KeyOn(i, "n"), "old", 0).Err())
		}
		leads.Store(&next.Masters()[1])
		for _, addr := range c.Addrs() {
			require.NoError(c.T, c.Kill(addr))
		}
		start := time.Now()
		for i := range 3 {
			require.NoError(c.T, client.Set(c.T.Context(), harness.KeyOn(i, "n"), "new", 0).Err())
		}
		c.T.Logf("after %v", time.Since(start))
		require.LessOrEqual(c.T, time.Since(start), 2*time.Second)
		for i := range 3 {
			require.Equal(c.T, next.Masters()[i], client.SlotMap().Master(harness.SlotOn(i)))
		}
	})
}

// By default, a Router never takes a node for suspect. After a read timeout, a call has too little time left for a
// refresh that asks the hung master first.
func TestRouterFindsTheSuccessorOfAHungMaster(t *testing.T) {
	const readTimeout = 3 * time.Second
	for range 10 { // the order of the masters is random
		withReplicas.Embedded(t, func(c *harness.Cluster) {
			router, err := routing.New(c.Context(), routing.Options{
				Seeds: c.Masters(), Policy: routing.DefaultPolicy(),
				Connect: func(string) *redis.Options { return &redis.Options{Dialer: c.Dialer} },
			})
			require.NoError(c.T, err)
			defer router.Close()
			read := func() error {
				return router.Process(context.Background(), redis.NewIntCmd(c.Context(), "exists", harness.KeyOn(0, "k")))
			}
			require.NoError(c.T, read())
			hung := c.Masters()[0]
			replica := c.Faults.Replicas(hung)[0]
			c.PauseNodes(hung)
			require.NoError(c.T, c.Promote(c.Context(), replica))
			began := time.Now()
			require.NoError(c.T, read())
			require.Less(c.T, time.Since(began), readTimeout+100*time.Millisecond)
		})
	}
}

// Replicas can be unreachable or behind, so masters that are briefly late keep their places.
func TestRefreshAsksMastersThatAreLateBeforeReplicas(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		c.OpenConnections(c.Client)
		time.Sleep(time.Second)
		for _, master := range c.Masters() {
			c.PauseNodes(c.Faults.Replicas(master)...)
		}
		time.AfterFunc(200*time.Millisecond, c.PauseNodes(c.Masters()...))
		for i := range c.Masters() {
			c.StartCall(func(ctx context.Context) error { return c.Client.Exists(ctx, harness.KeyOn(i, "k")).Err() })
		}
		time.Sleep(150 * time.Millisecond)
		require.NoError(c.T, c.Client.Refresh(c.Within(100*time.Millisecond)))
	})
}
