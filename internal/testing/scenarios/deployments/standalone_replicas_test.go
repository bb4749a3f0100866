//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

// A service is a plain master with two replicas, in virtual time. As with DNS, its primary endpoint leads each new connection to the
// master, and its reader endpoint to the replicas in turn.
type service struct {
	*clustertest.Cluster
	t            *testing.T
	master, turn atomic.Int32
}

const primaryEndpoint, readerEndpoint = "primary.test:6379", "reader.test:6379"

func withService(t *testing.T, test func(*testing.T, *service)) {
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) {
		test(t, &service{Cluster: clustertest.Start(t, clustertest.Config{Standalone: true, Replicas: 2, InMemory: true}), t: t})
	})
}

func (s *service) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	at := s.master.Load()
	if addr == readerEndpoint {
		at += 1 + s.turn.Add(1)%2
	}
	return s.Dialer(ctx, network, s.Addrs()[at%3])
}

func (s *service) useReader(o *slotmesh.Options) {
	o.ReplicaAddrs, o.ReadFrom, o.Dialer = []string{readerEndpoint}, slotmesh.PreferReplica, s.dial
}

func (s *service) connect(change func(*slotmesh.Options)) *slotmesh.Client {
	return s.closing(slotmesh.NewWith(&redis.Options{Addr: primaryEndpoint}, func(o *slotmesh.Options) { s.useReader(o); change(o) }))
}

func (s *service) closing(client *slotmesh.Client) *slotmesh.Client {
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

// receivers returns the positions of the servers that get the command while f runs.
func (s *service) receivers(command string, f func()) (at []int) {
	time.Sleep(time.Millisecond)
	begun := time.Now()
	f()
	for i, addr := range s.Addrs() {
		if _, down := s.Commands(addr); down == nil && slices.Contains(commandsAt(s.t, s.Cluster, addr, begun), command) {
			at = append(at, i)
		}
	}
	return at
}

func TestReaderEndpointGetsOnlyReads(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx := t.Context()
		fromURL, err := slotmesh.ParseURL("redis://primary.test?standalone=true&replica_addr=reader.test&read_from=prefer_replica")
		require.NoError(t, err)
		fromURL.Dialer = s.dial
		for _, client := range []*slotmesh.Client{
			s.connect(defaults),
			s.closing(slotmesh.NewWith(&redis.UniversalOptions{Addrs: []string{primaryEndpoint}}, s.useReader)),
			s.closing(slotmesh.NewWith(&fromURL, nil)),
		} {
			for command, call := range map[string]func() error{
				"mset":     func() error { return client.MSet(ctx, "a", 1, "b", 2).Err() },
				"eval":     func() error { return client.Eval(ctx, "return 1", nil).Err() },
				"publish":  func() error { return client.Publish(ctx, "news", "hello").Err() },
				"config":   func() error { return client.ConfigSet(ctx, "maxmemory-policy", "noeviction").Err() },
				"flushall": func() error { return client.FlushAll(ctx).Err() },
				"get": func() error {
					_ = client.Get(slotmesh.WithReadFrom(ctx, slotmesh.ReadMaster), "a")
					return nil
				},
				"exec": func() error {
					_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, "a"); return p.Incr(ctx, "b").Err() })
					return err
				},
				"subscribe": func() error {
					sub := client.Subscribe(ctx, "news")
					defer sub.Close()
					return receive(ctx, sub)
				},
			} {
				require.Equal(t, []int{0}, s.receivers(command, func() { require.NoError(t, call(), command) }), command)
			}
			require.NoError(t, client.MSet(ctx, "a", 1, "b", 2).Err())
			readers := s.receivers("mget", func() { require.Equal(t, []any{"1", "2"}, client.MGet(ctx, "a", "b").Val()) })
			require.Len(t, readers, 1)
			require.NotZero(t, readers[0])
			require.NotContains(t, commandsAt(t, s.Cluster, s.Addrs()[readers[0]], time.Time{}), "readonly", "an ACL may refuse it")
		}
	})
}

// Each server has its own order of keys, and each new connection to the reader endpoint leads to another one.
func TestScansStayAtTheMasterBesideAReaderEndpoint(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx, client := t.Context(), s.connect(defaults)
		for i := range 300 {
			require.NoError(t, client.SAdd(ctx, "set", fmt.Sprint("member", i)).Err())
		}
		require.Equal(t, []int{0}, s.receivers("sscan", func() {
			require.Len(t, slices.Collect(client.SScan(ctx, "set", 0, "", 10).Iterator().Vals(ctx)), 300)
		}))
		require.Equal(t, []int{0}, s.receivers("scan", func() {
			require.Equal(t, []string{"set"}, slices.Collect(client.Scan(ctx, 0, "", 10).Iterator().Vals(ctx)))
		}))
	})
}

func TestReaderEndpointThatBecomesTheMasterGetsNoWrite(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx := t.Context()
		client := s.connect(func(o *slotmesh.Options) {
			o.ReplicaAddrs, o.Dialer = s.Addrs()[1:2], s.Dialer
			o.Addrs = s.Addrs()[:1]
		})
		require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
		require.NoError(t, s.Kill(s.Addrs()[0]))
		require.NoError(t, s.Promote(ctx, s.Addrs()[1]))
		require.Empty(t, s.receivers("incr", func() {
			require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(client.Incr(ctx, "n").Err()))
		}))
		require.Equal(t, "v", client.Get(ctx, "k").Val())
	})
}

func TestReadsGoToTheMasterWithoutAReplica(t *testing.T) {
	for name, fail := range map[string]func(*clustertest.Cluster, string) error{"killed": (*clustertest.Cluster).Kill, "frozen": (*clustertest.Cluster).Pause} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				ctx, client := t.Context(), s.connect(defaults)
				require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
				require.Equal(t, "v", client.Get(ctx, "k").Val())
				require.NoError(t, fail(s.Cluster, s.Addrs()[1]))
				require.NoError(t, fail(s.Cluster, s.Addrs()[2]))
				for _, client := range []*slotmesh.Client{client, s.connect(defaults)} {
					require.NoError(t, client.Ready(ctx))
					for range 50 {
						require.Equal(t, "v", client.Get(ctx, "k").Val())
						time.Sleep(100 * time.Millisecond)
					}
					took, err := timed(func() error { return client.Get(ctx, "k").Err() })
					require.NoError(t, err)
					require.Zero(t, took)
				}
			})
		})
	}
}

// The other replica answers the probes, so the endpoint does not count as suspect.
func TestReadsGoOnIfOneReplicaOfTheEndpointHangs(t *testing.T) {
	for _, frozen := range []int{1, 2} {
		for _, isConnected := range []bool{false, true} {
			withService(t, func(t *testing.T, s *service) {
				client := s.connect(defaults)
				require.NoError(t, client.Set(t.Context(), "k", "v", 0).Err())
				if isConnected {
					require.NoError(t, client.Get(t.Context(), "k").Err())
				}
				require.NoError(t, s.Pause(s.Addrs()[frozen]))
				readers := workload.Arrivals(1, 50*time.Millisecond, func(int, int) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					assert.NoError(t, client.Get(ctx, "k").Err())
				})
				time.Sleep(15 * time.Second)
				readers.Stop()
			})
		}
	}
}

// cutOffReplicas leaves the replicas with an old value of the key k, for long enough that a client must notice.
func (s *service) cutOffReplicas(client *slotmesh.Client) (heal func()) {
	require.NoError(s.t, client.Set(s.t.Context(), "k", "old", 0).Err())
	synctest.Wait()
	for _, replica := range s.Addrs()[1:] {
		require.NoError(s.t, s.Cut(s.Addrs()[0], replica))
	}
	require.NoError(s.t, s.connect(defaults).Set(s.t.Context(), "k", "new", 0).Err())
	downFor := func(seconds int) *clustertest.ActiveFault { // an embedded replica does not notice a silent master
		info := fmt.Sprintf("role:slave\r\nmaster_link_down_since_seconds:%d\r\n", seconds)
		return s.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "info"}, Kind: clustertest.Answer, Reply: fmt.Sprintf("$%d\r\n%s\r\n", len(info), info), Count: -1,
		})
	}
	briefly := downFor(10)
	s.requireReads(client, "old")
	briefly.Remove()
	long := downFor(11)
	time.Sleep(90 * time.Second)
	return func() {
		for _, replica := range s.Addrs()[1:] {
			require.NoError(s.t, s.Heal(s.Addrs()[0], replica))
		}
		synctest.Wait()
		long.Remove()
	}
}

// requireReads reads the key k for two seconds.
func (s *service) requireReads(client *slotmesh.Client, want string) {
	s.t.Helper()
	for range 20 {
		got, err := client.Get(s.t.Context(), "k").Result()
		require.NoError(s.t, err)
		require.Equal(s.t, want, got)
		time.Sleep(100 * time.Millisecond)
	}
}

func TestListedReplicaWithoutLinkGetsNoReads(t *testing.T) {
	for name, change := range map[string]func(*slotmesh.Options){
		"defaults": defaults,
		"RESP2":    func(o *slotmesh.Options) { o.Protocol = 2 },
		"cache":    func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} },
		"unshared": func(o *slotmesh.Options) { o.DisableConnSharing = true },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				ctx, client := t.Context(), s.connect(change)
				heal := s.cutOffReplicas(client)
				s.requireReads(client, "new")
				s.requireReads(s.connect(change), "new")
				require.NoError(t, s.connect(change).ScriptLoad(ctx, "return 1").Err())
				require.ErrorContains(t, client.StrLen(slotmesh.WithReadFrom(ctx, slotmesh.ReadReplica), "k").Err(), "lost the link")

				heal()
				s.requireReads(client, "new")
				require.NotContains(t, s.receivers("exists", func() { require.NoError(t, client.Exists(ctx, "k").Err()) }), 0)
			})
		})
	}
}

func TestListedReplicaServesWhileItsMasterCannot(t *testing.T) {
	for name, fail := range map[string]func(*clustertest.Cluster, string) error{
		"killed": (*clustertest.Cluster).Kill,
		"frozen": (*clustertest.Cluster).Pause,
		"loading": func(c *clustertest.Cluster, addr string) error {
			refuseAll(c, addr, "ping", "LOADING Redis is loading the dataset in memory")
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				onlyReplicas := func(o *slotmesh.Options) { o.ReadFrom = slotmesh.ReadReplica }
				client := s.connect(onlyReplicas)
				s.cutOffReplicas(client)
				require.NoError(t, fail(s.Cluster, s.Addrs()[0]))
				s.requireReads(client, "old")
				s.requireReads(s.connect(onlyReplicas), "old")
			})
		})
	}
}

func TestNewConnectionToAListedReplicaDoesNotWaitForASilentMaster(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.cutOffReplicas(s.connect(defaults))
		require.NoError(t, s.Pause(s.Addrs()[0]))
		client := s.connect(func(o *slotmesh.Options) { o.ConnMaxLifetime = 3 * time.Second })
		for _, deadline := range append([]time.Duration{350}, slices.Repeat([]time.Duration{50}, 200)...) {
			ctx, cancel := context.WithTimeout(t.Context(), deadline*time.Millisecond)
			assert.NoError(t, client.Get(ctx, "k").Err())
			<-ctx.Done()
			cancel()
		}
	})
}

func TestListedReplicaWithoutLinkGetsNoReadsAtAnyDistanceOfItsMaster(t *testing.T) {
	for _, distance := range []time.Duration{10, 70, 145, 155, 295, 305} {
		withService(t, func(t *testing.T, s *service) {
			s.cutOffReplicas(s.connect(defaults))
			require.NoError(t, s.Latency(s.Addrs()[0], distance*time.Millisecond))
			client := s.connect(defaults)
			if distance > 150 { // the handshake and the PING outlast the wait of the first read
				require.NoError(t, client.Get(t.Context(), "k").Err())
				time.Sleep(time.Second)
			}
			for range 20 {
				s.requireReads(client, "new")
			}
		})
	}
}

func TestListedReplicaServesAUserWithoutInfo(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		refuseAll(s.Cluster, "", "info", "NOPERM this user has no permissions to run the 'info' command")
		client := s.connect(defaults)
		s.cutOffReplicas(client)
		s.requireReads(client, "old")
	})
}

func refuseAll(c *clustertest.Cluster, addr, command, refusal string) {
	c.Fault(clustertest.Fault{
		Match: clustertest.Selector{Addr: addr, Command: command}, Kind: clustertest.Answer, Reply: "-" + refusal + "\r\n", Count: -1,
	})
}

func TestReaderEndpointThatRefusesTheLoginIsReportedAndAvoided(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		for _, replica := range s.Addrs()[1:] {
			refuseAll(s.Cluster, replica, "hello", "WRONGPASS invalid username-password pair or user is disabled.")
		}
		var log strings.Builder
		ctx := t.Context()
		client := s.connect(func(o *slotmesh.Options) { o.Trace = slotmesh.LogTrace(slog.New(slog.NewTextHandler(&log, nil))) })
		require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
		require.True(t, redis.IsAuthError(client.Get(slotmesh.WithReadFrom(ctx, slotmesh.ReadReplica), "k").Err()))
		s.requireReads(client, "v")
		retries := client.Stats().Retries
		s.requireReads(client, "v")
		require.Equal(t, retries, client.Stats().Retries)
		require.NoError(t, client.Close())
		require.Regexp(t, "WARN.*"+readerEndpoint+".*WRONGPASS", log.String())
	})
}

func TestCacheAndLoaderFollowAFailoverBesideAReaderEndpoint(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx, writer := t.Context(), s.connect(defaults)
		client := s.connect(func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} })
		var version, loads atomic.Int64
		loader, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[string, int64]{
			Key: func(id string) string { return "row:" + id }, TTL: time.Hour,
			Load: func(_ context.Context, ids []string) (map[string]int64, error) {
				loads.Add(1)
				return map[string]int64{ids[0]: version.Load()}, nil
			},
		})
		require.NoError(t, err)
		for round := range int64(4) {
			if round == 2 {
				require.NoError(t, s.Promote(ctx, s.Addrs()[1]))
				s.master.Store(1)
			}
			version.Store(round)
			require.NoError(t, writer.Set(ctx, "k", round, 0).Err())
			require.NoError(t, loader.Invalidate(ctx, "1"))
			synctest.Wait()
			hits := client.Stats().Cache.Hits
			for range 5 {
				require.Equal(t, fmt.Sprint(round), client.Get(ctx, "k").Val())
				row, _, err := loader.GetOne(ctx, "1")
				require.NoError(t, err)
				require.Equal(t, round, row)
				synctest.Wait()
			}
			require.Greater(t, client.Stats().Cache.Hits, hits+5)
			require.Equal(t, round+1, loads.Load())
		}
	})
}

func TestMistakesWithReplicaAddrsAreNamed(t *testing.T) {
	replicas := func(addrs ...string) func(*slotmesh.Options) {
		return func(o *slotmesh.Options) { o.ReplicaAddrs = addrs }
	}
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) {
		server := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
		one, dial := server.Addrs(), server.Dialer
		plain := &redis.Options{Addr: one[0], Dialer: dial}
		for _, c := range []struct {
			client *slotmesh.Client
			want   string
		}{
			{slotmesh.NewWith(&redis.ClusterOptions{Addrs: one, Dialer: dial}, replicas(readerEndpoint)), "ReplicaAddrs is for a plain server"},
			{slotmesh.NewWith(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: one, Dialer: dial}, replicas(readerEndpoint)), "ReplicaAddrs is for a plain server"},
			{slotmesh.NewWith(plain, replicas("")), "Options.ReplicaAddrs: address 1"},
			{slotmesh.NewWith(plain, replicas(readerEndpoint, "reader.test")), "Options.ReplicaAddrs: address 2"},
			{slotmesh.NewWith(plain, replicas("/run/redis.sock")), "want host:port"},
			{slotmesh.NewWith(plain, replicas("rediss://app:secret@reader.test:6379")), "not host:port"},
		} {
			err := c.client.Get(t.Context(), "k").Err()
			require.ErrorContains(t, err, c.want)
			require.NotContains(t, err.Error(), "secret")
			require.NoError(t, c.client.Close())
		}
	})
}
