//go:build integration

package deployments_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func (s *service) connectToMaster() *slotmesh.Client {
	return s.closing(slotmesh.NewClient(&redis.Options{Addr: primaryEndpoint, Dialer: s.dial}))
}

// failOver makes the second server the master, and moves the name.
func (s *service) failOver() {
	require.NoError(s.t, s.Promote(s.t.Context(), s.Addrs()[1]))
	s.master.Store(1)
}

// readFor reads the key k ten times a second.
func readFor(t *testing.T, client *slotmesh.Client, d time.Duration) (last string) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		var err error
		last, err = client.Get(t.Context(), "k").Result()
		require.NoError(t, err)
	}
	return last
}

// readsFrom reads for the time d, and reports whether the server at addr has got one of these reads.
func readsFrom(t *testing.T, servers *clustertest.Cluster, addr string, client *slotmesh.Client, d time.Duration) bool {
	begun := time.Now()
	readFor(t, client, d)
	return slices.Contains(commandsAt(t, servers, addr, begun), "get")
}

func TestClientThatOnlyReadsFollowsTheName(t *testing.T) {
	for name, change := range map[string]func(*slotmesh.Options){
		"defaults": defaults,
		"RESP2":    func(o *slotmesh.Options) { o.Protocol = 2 },
		"unshared": func(o *slotmesh.Options) { o.DisableConnSharing = true },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				require.NoError(t, s.Set(t.Context(), "k", "v"))
				client := s.closing(slotmesh.NewWith(&redis.Options{Addr: primaryEndpoint, Dialer: s.dial}, change))
				readFor(t, client, time.Second)
				s.failOver()
				readFor(t, client, 5*time.Second)
				require.Equal(t, []int{1}, s.receivers("get", func() { readFor(t, client, time.Second) }))
			})
		})
	}
}

func TestRoleIsNotCheckedByAnIdleClientOrAtAChosenReplica(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		require.NoError(t, s.Set(t.Context(), "k", "v"))
		idle := s.connectToMaster()
		atReplica := s.closing(slotmesh.NewClient(&redis.Options{Addr: readerEndpoint, Dialer: s.dial}))
		readFor(t, idle, time.Second)
		readFor(t, atReplica, time.Second)
		require.Empty(t, s.receivers("hello", func() { readFor(t, atReplica, time.Minute) }))
	})
}

// The PubSubs connect before the failover, between it and the move of the name, and afterwards.
func TestEachPubSubFollowsTheName(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		client := s.connectToMaster()
		subscribe := func() {
			ps := client.Subscribe(t.Context(), "news")
			t.Cleanup(func() { _ = ps.Close() })
		}
		subscribe()
		time.Sleep(1500 * time.Millisecond)
		require.NoError(t, s.Promote(t.Context(), s.Addrs()[1]))
		subscribe()
		s.master.Store(1)
		subscribe()
		time.Sleep(3 * time.Second)
		receivers, err := s.Do(t.Context(), s.Addrs()[1], "publish", "news", "x")
		require.NoError(t, err)
		require.EqualValues(t, 3, receivers)
	})
}

func TestReplicaWhoseLinkIsSilentLosesItsReadsSoon(t *testing.T) {
	preferReplica := func(o *slotmesh.Options) { o.ReadFrom, o.RefreshInterval = slotmesh.PreferReplica, -1 }
	check := func(t *testing.T, servers *clustertest.Cluster, client *slotmesh.Client) {
		master, replicas := servers.Addrs()[0], servers.Addrs()[1:]
		require.NoError(t, client.Set(t.Context(), "k", "old", 0).Err())
		time.Sleep(time.Second)
		var silences []*clustertest.ActiveFault
		for _, replica := range replicas {
			require.NoError(t, servers.Cut(master, replica))
			// An embedded replica does not notice a silent master.
			info, err := servers.Do(t.Context(), replica, "info")
			require.NoError(t, err)
			silent := strings.Replace(info.(string), "master_last_io_seconds_ago:0", "master_last_io_seconds_ago:16", 1)
			silences = append(silences, servers.Fault(clustertest.Fault{
				Match: clustertest.Selector{Addr: replica, Command: "info"}, Kind: clustertest.Answer, Count: -1,
				Reply: fmt.Sprintf("$%d\r\n%s\r\n", len(silent), silent),
			}))
		}
		require.False(t, readsFrom(t, servers, master, client, 12*time.Second), "an idle master explains the silence")
		require.NoError(t, client.Set(t.Context(), "k", "new", 0).Err())
		require.Equal(t, "new", readFor(t, client, 5500*time.Millisecond))

		for i, replica := range replicas {
			require.NoError(t, servers.Heal(master, replica))
			silences[i].Remove()
		}
		readFor(t, client, 10*time.Second)
		require.False(t, readsFrom(t, servers, master, client, time.Second), "the reads have returned")
	}
	t.Run("listed", func(t *testing.T) {
		withService(t, func(t *testing.T, s *service) { check(t, s.Cluster, s.connect(preferReplica)) })
	})
	t.Run("Sentinel", func(t *testing.T) {
		withPlannedFailover(t, preferReplica, func(t *testing.T, p plannedFailover) { check(t, p.Cluster, p.client) })
	})
	t.Run("cluster", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			servers := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 1, InMemory: true})
			check(t, servers, servers.Client(t, preferReplica))
		})
	})
}

func TestOldMasterGetsNoWriteWhileTheSentinelsAreDown(t *testing.T) {
	for _, failedOver := range []bool{false, true} {
		withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
			for _, sentinel := range p.Sentinels() {
				require.NoError(t, p.Kill(sentinel))
			}
			require.NoError(t, p.Kill(p.old))
			if failedOver {
				p.Fault(clustertest.Fault{
					Match: clustertest.Selector{Addr: p.next, Command: "hello"}, Kind: clustertest.Answer, Count: -1,
					Reply: "*2\r\n$4\r\nrole\r\n$6\r\nmaster\r\n",
				})
			}
			time.Sleep(5 * time.Second)
			require.NoError(t, p.RestartWithData(t.Context(), p.old))

			begun := time.Now()
			err := p.client.Set(t.Context(), "k", "after", 0).Err()
			if !failedOver {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, "has become a master")
			require.True(t, slotmesh.SafeToRetry(err))
			require.NotContains(t, commandsAt(t, p.Cluster, p.old, begun), "set")
		})
	}
}
