//go:build integration

package deployments_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A slowdown is a client whose first connections were quick.
type slowdown struct {
	redis.UniversalClient
	t                 *testing.T
	servers           *clustertest.Cluster
	master            string
	dial, credentials atomic.Int64 // how long each takes, for the master
	unreachable       atomic.Bool  // the dial then fails
}

func forEachSlowdown(t *testing.T, maxRetries int, test func(t *testing.T, s *slowdown)) {
	integration.RequireEmbedded(t)
	for name, cfg := range map[string]clustertest.Config{"cluster": {}, "plain": {Standalone: true}, "Sentinels": {Sentinels: 3}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.InMemory = true
				s := &slowdown{t: t, servers: clustertest.Start(t, cfg)}
				s.master = s.servers.Masters()[0]
				o := &redis.UniversalOptions{Addrs: s.servers.Addrs(), Dialer: s.connect, MaxRetries: maxRetries}
				o.CredentialsProviderContext = func(ctx context.Context) (string, string, error) {
					return "", "", sleep.For(ctx, time.Duration(s.credentials.Load()))
				}
				if cfg.Sentinels > 0 {
					o.Addrs, o.MasterName = s.servers.Sentinels(), "mymaster"
				}
				s.UniversalClient = slotmesh.NewWith(o, func(o *slotmesh.Options) { o.Retry.OutageWait = -1 }) // each call shows its whole wait
				defer s.Close()
				require.NoError(t, s.write(t.Context()))
				time.Sleep(time.Second)
				test(t, s)
			})
		})
	}
}

func (s *slowdown) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	if addr == s.master {
		if err := sleep.For(ctx, time.Duration(s.dial.Load())); err != nil {
			return nil, err
		}
		if s.unreachable.Load() {
			return nil, errors.New("no route to host")
		}
	}
	return s.servers.Dialer(ctx, network, addr)
}

func (s *slowdown) write(ctx context.Context) error { return s.Incr(ctx, harness.KeyOn(0, "n")).Err() }

func (s *slowdown) disconnect() {
	_, err := s.servers.Do(s.t.Context(), s.master, "client", "kill", "type", "normal")
	require.NoError(s.t, err)
	synctest.Wait()
}

// failsAfter returns how long a write takes to fail.
func (s *slowdown) failsAfter(ctx context.Context) time.Duration {
	start := time.Now()
	require.ErrorIs(s.t, s.write(ctx), slotmesh.ErrCircuitOpen)
	return time.Since(start)
}

func TestCallWaitsForAConnectionThatHasBecomeSlow(t *testing.T) {
	for name, test := range map[string]struct {
		dial, credentials time.Duration
		maxRetries        int
	}{
		"dial":            {dial: 4800 * time.Millisecond},
		"credentials":     {credentials: 4800 * time.Millisecond},
		"both":            {dial: 3 * time.Second, credentials: 3 * time.Second},
		"without retries": {dial: 3 * time.Second, maxRetries: -1},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSlowdown(t, test.maxRetries, func(t *testing.T, s *slowdown) {
				s.dial.Store(int64(test.dial))
				s.credentials.Store(int64(test.credentials))
				s.disconnect()
				require.NoError(t, s.write(t.Context()))
			})
		})
	}
}

func TestCallOutlastsARestartAfterWhichConnectionsAreSlow(t *testing.T) {
	forEachSlowdown(t, 0, func(t *testing.T, s *slowdown) {
		require.NoError(t, s.servers.Kill(s.master))
		time.AfterFunc(time.Second, func() {
			s.credentials.Store(int64(4 * time.Second))
			_ = s.servers.Restart(t.Context(), s.master)
		})
		synctest.Wait()
		require.NoError(t, s.write(t.Context()))
	})
}

func TestOutageOfLongAgoDoesNotCountAgainstASlowConnection(t *testing.T) {
	forEachSlowdown(t, 0, func(t *testing.T, s *slowdown) {
		s.dial.Store(int64(time.Hour))
		s.disconnect()
		s.failsAfter(t.Context())
		time.Sleep(10 * time.Minute)
		s.dial.Store(int64(4 * time.Second))
		time.Sleep(time.Minute)
		require.NoError(t, s.write(t.Context()))
	})
}

func TestUnknownCommandWaitsForASlowConnectionToo(t *testing.T) {
	forEachSlowdown(t, 0, func(t *testing.T, s *slowdown) {
		s.dial.Store(int64(4800 * time.Millisecond))
		s.disconnect()
		require.ErrorContains(t, s.Do(t.Context(), "module.get", harness.KeyOn(0, "k")).Err(), "unknown command")
	})
}

func TestCallsWaitForOnlyOneSlowConnectionThatFails(t *testing.T) {
	for name, dial := range map[string]time.Duration{"no route": 3 * time.Second, "no answer": time.Hour} {
		t.Run(name, func(t *testing.T) {
			forEachSlowdown(t, 0, func(t *testing.T, s *slowdown) {
				s.dial.Store(int64(dial))
				s.unreachable.Store(true)
				s.disconnect()
				require.Less(t, s.failsAfter(slotmesh.WithMaxWait(t.Context(), 100*time.Millisecond)), time.Second)
				require.Less(t, s.failsAfter(t.Context()), 6*time.Second)
				for range 5 {
					require.Equal(t, 4*time.Second, s.failsAfter(t.Context()))
				}
			})
		})
	}
}
