package routing

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestCloseEndsWaitingCommands(t *testing.T) {
	t.Run("before a retry", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			cluster := newInMemoryCluster(t, 1)
			r := newRouter(t, optionsWithHourLongPauses(cluster))
			cluster.nodes[0].replyAlways(errorReply(tryAgain))
			requireEndsWithClose(t, r, NotExecuted, incr(cluster.key(0)))
		})
	})
	t.Run("waiting for a reply", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			cluster := newInMemoryCluster(t, 1)
			r := newRouter(t, optionsWithHourLongPauses(cluster))
			cluster.nodes[0].replyAlways(silence)
			requireEndsWithClose(t, r, Unknown, incr(cluster.key(0)))
		})
	})
	t.Run("blocking command", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			cluster := newInMemoryCluster(t, 1)
			r := newRouter(t, optionsWithHourLongPauses(cluster))
			cluster.nodes[0].replyAlways(silence)
			requireEndsWithClose(t, r, Unknown, newCmd("blpop", cluster.key(0), 0))
		})
	})
}

// requireEndsWithClose checks that cmd waits until Close ends it, and that cmd then has the expected outcome. It also
// checks that the router accepts no more commands after Close.
func requireEndsWithClose(t *testing.T, r *Router, want Outcome, cmd redis.Cmder) {
	t.Helper()
	start := time.Now()
	done := make(chan error)
	go func() { done <- r.Process(context.Background(), cmd) }()
	synctest.Wait()
	r.Close()
	err := <-done
	require.ErrorIs(t, err, ErrClosed)
	requireOutcome(t, want, err)
	require.Zero(t, time.Since(start))
	err = r.Process(context.Background(), get("k"))
	require.ErrorIs(t, err, ErrClosed)
	requireOutcome(t, NotExecuted, err)
	require.False(t, SafeToRetry(err))
	require.ErrorIs(t, r.Refresh(context.Background()), ErrClosed)
	r.Close()
}

func TestNothingIsSentAfterClose(t *testing.T) {
	cluster := newCluster(t, 2)
	opts := cluster.options()
	var r *Router
	opts.Trace = &Trace{Redirect: func(Redirect) {
		closed := make(chan struct{})
		go func() { defer close(closed); r.Close() }()
		<-closed
	}}
	opts = withReadTimeout(opts, time.Second)
	r = newRouter(t, opts)
	cluster.nodes[0].replyNext(movedTo(cluster.slot(0), cluster.nodes[1]))
	cluster.nodes[1].replyAlways(closeConnection)
	err := r.Process(t.Context(), newCmd("blpop", cluster.key(0), 1))
	require.ErrorIs(t, err, ErrClosed)
	require.Empty(t, cluster.nodes[1].requests(), "a connection was opened after Close")
}

// Close must interrupt a running dial. It must not wait for DialTimeout.
func TestCloseEndsADial(t *testing.T) {
	integration.Require(t) // has a bound on real time
	cluster := newCluster(t, 2)
	dialing, ended := make(chan struct{}), make(chan struct{})
	opts := withNodeOptions(cluster.options(), func(o *redis.Options) {
		if o.Addr != cluster.nodes[1].addr {
			return
		}
		o.DialTimeout = 10 * time.Second
		o.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
			close(dialing)
			<-ctx.Done()
			close(ended)
			return nil, ctx.Err()
		}
	})
	r := newRouter(t, opts)
	done := make(chan error, 1)
	go func() { done <- r.Process(context.Background(), incr(cluster.key(1))) }()
	<-dialing
	r.Close()
	select {
	case <-ended:
	case <-time.After(2 * time.Second):
		require.Fail(t, "the dial goes on after Close")
	}
	require.ErrorIs(t, <-done, ErrClosed)
}

func TestChangeOfTheSlotMapDuringCloseIsIgnored(t *testing.T) {
	cluster := newCluster(t, 3)
	r := cluster.router(t)
	r.servers.Nodes.Close()
	r.servers.Topology.Moved(cluster.slot(0), cluster.nodes[1].addr, r.SlotMap())
	snap := r.servers.Snapshot()
	require.Len(t, snap.Masters, len(snap.Slots.Shards()))
	require.Error(t, r.Process(t.Context(), get(cluster.key(2))))
}

func TestShutdownWaitsForRunningCommands(t *testing.T) {
	cluster := newCluster(t, 1)
	r := cluster.router(t)
	arrived, release := make(chan struct{}), make(chan struct{})
	cluster.nodes[0].handle(func(receivedCommand) string { close(arrived); <-release; return defaultReply })
	running, down := make(chan error, 1), make(chan error, 1)
	go func() { running <- r.Process(context.Background(), incr(cluster.key(0))) }()
	<-arrived
	go func() { down <- r.Shutdown(context.Background()) }()
	require.Eventually(t, r.life.Closing, 5*time.Second, time.Millisecond)
	require.ErrorIs(t, r.Process(t.Context(), get(cluster.key(0))), ErrClosed)
	require.Empty(t, down)
	close(release)
	require.NoError(t, <-running)
	require.NoError(t, <-down)
	require.Len(t, cluster.nodes[0].requests(), 1)
}

func TestShutdownEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 1)
		r := newRouter(t, withReadTimeout(cluster.options(), time.Hour))
		cluster.nodes[0].replyAlways(silence)
		running := make(chan error, 1)
		go func() { running <- r.Process(context.Background(), incr(cluster.key(0))) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, r.Shutdown(ctx), context.DeadlineExceeded)
		require.ErrorIs(t, <-running, ErrClosed)
	})
}

func TestShutdownWaitsForHold(t *testing.T) {
	cluster := newCluster(t, 1)
	r := cluster.router(t)
	held, release, err := r.Hold(t.Context())
	require.NoError(t, err)
	down := make(chan error, 1)
	go func() { down <- r.Shutdown(context.Background()) }()
	require.Eventually(t, func() bool {
		return r.Process(t.Context(), get(cluster.key(0))) != nil
	}, 10*time.Second, time.Millisecond)
	require.NoError(t, r.Process(held, get(cluster.key(0))))
	select {
	case <-down:
		t.Fatal("Shutdown did not wait")
	default:
	}
	release()
	require.NoError(t, <-down)
	require.ErrorIs(t, r.Process(held, get(cluster.key(0))), ErrClosed)
}
