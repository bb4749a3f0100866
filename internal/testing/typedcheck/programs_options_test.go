//go:build integration

package typedcheck

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

// A setup is one combination of a deployment and options.
type setup struct {
	deployment string // a key of deployments
	reads      routing.ReadFrom
	protocol   int
	cache      bool
}

var deployments = map[string]clustertest.Config{
	"cluster":  {Masters: 3, Replicas: 1},
	"sentinel": {Sentinels: 1, Replicas: 1},
	"plain":    {Standalone: true},
}

// setups has each pair of a deployment, a ReadFrom and a kind of connection. A plain server has no replicas to choose from.
func setups() (all []setup) {
	for i, s := range []setup{{protocol: 2}, {protocol: 3}, {protocol: 3, cache: true}} {
		for s.reads = routing.ReadMaster; s.reads.Valid(); s.reads++ {
			s.deployment = []string{"cluster", "sentinel"}[(i+int(s.reads))%2]
			all = append(all, s)
		}
		s.deployment, s.reads = "plain", []routing.ReadFrom{routing.ReadRandom, routing.PreferReplica, routing.ReadMaster}[i]
		all = append(all, s)
	}
	return all
}

func (s setup) String() string {
	return fmt.Sprintf("%s,%v,RESP%d,cache=%t", s.deployment, s.reads, s.protocol, s.cache)
}

func (s setup) allows() staleness {
	switch {
	case s.deployment == "plain", s.reads == routing.ReadMaster, s.reads == routing.PreferMaster:
		return never
	case s.reads == routing.ReadReplica:
		return besideWrites
	}
	return withoutWrites
}

// start returns servers whose replicas receive no writes, so a read at the wrong node shows.
func (s setup) start(t *testing.T) (*clustertest.Cluster, redis.UniversalOptions) {
	servers := clustertest.Start(t, deployments[s.deployment])
	for _, sentinel := range servers.Sentinels() {
		freezeReplicas(t, servers, sentinel)
	}
	for _, master := range servers.Masters() {
		for _, replica := range servers.Replicas(master) {
			require.NoError(t, servers.Cut(master, replica))
		}
	}
	o := redis.UniversalOptions{
		Addrs: servers.Masters(), Protocol: s.protocol,
		DialTimeout: time.Minute, ReadTimeout: time.Minute, PoolTimeout: time.Minute,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
	if s.deployment == "sentinel" {
		o.Addrs, o.MasterName = servers.Sentinels(), "mymaster"
	}
	return servers, o
}

// freezeReplicas makes a Sentinel repeat its current list of replicas. Otherwise the client would drop a replica 10 s after its
// link was cut, and the speed of the machine would decide which reads use it.
func freezeReplicas(t *testing.T, servers *clustertest.Cluster, sentinel string) {
	client := redis.NewClient(&redis.Options{Addr: sentinel, Protocol: 2, ReadTimeout: time.Minute})
	defer client.Close()
	reply, err := client.DoRaw(t.Context(), "sentinel", "replicas", "mymaster").Result()
	require.NoError(t, err)
	servers.Fault(clustertest.Fault{
		Match: clustertest.Selector{Addr: sentinel, Command: "sentinel", Key: "replicas"},
		Count: -1, Kind: clustertest.Answer, Reply: string(reply),
	})
}

func (s setup) connect(servers *clustertest.Cluster, with redis.UniversalOptions) *slotmesh.Client {
	return slotmesh.NewWith(&with, func(o *slotmesh.Options) {
		o.ReadFrom, o.RouteByLatencyTolerance = s.reads, time.Minute
		o.Breaker.SuspectAfter = -1 // a master stays available on a busy machine
		if s.reads == routing.PreferZone {
			o.Zone, o.ZoneOf = "of replicas", func(addr string) string {
				if slices.Contains(servers.Masters(), addr) {
					return "of masters"
				}
				return "of replicas"
			}
		}
		if s.cache {
			o.Cache = new(slotmesh.CacheOptions)
		}
	})
}

// Whatever the options, a program has the results that go-redis gets from the masters. Only the reads that go-redis would
// send to a replica may differ.
func TestRandomProgramsWithEachPairOfOptions(t *testing.T) {
	t.Parallel()
	seeds := 1
	if integration.Soak() {
		seeds = 20
	}
	for i, s := range setups() {
		t.Run(s.String(), func(t *testing.T) {
			testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
				servers, o := s.start(t)
				run := func(client redis.UniversalClient) [][]line {
					return runProgram(t, servers.Masters(), client.(rawClient), seed+uint64(i))
				}
				want := run(redis.NewUniversalClient(new(o)))
				stale := requireSameLogs(t, want, run(s.connect(servers, o)), s.allows())
				if s.allows() != never && s.reads != routing.ReadNearest { // which may not have measured a replica yet
					require.NotZero(t, stale, "no read has used a replica")
				}
				if s.deployment == "cluster" && s.reads == routing.PreferReplica {
					o.ReadOnly = true
					require.NotZero(t, requireSameLogs(t, want, run(redis.NewUniversalClient(&o)), withoutWrites), "go-redis has the same rule")
				}
			})
		})
	}
}

// go-redis scans only one node of a cluster, so the random programs have no SCAN. The model here is one server.
func TestListingsWithEachPairOfOptions(t *testing.T) {
	t.Parallel()
	for _, s := range setups() {
		t.Run(s.String(), func(t *testing.T) {
			ctx, client := slotmesh.WithMaxWait(t.Context(), time.Minute), s.connect(s.start(t))
			defer client.Close()
			list := func(on redis.Cmdable, key string) []redis.Cmder {
				return []redis.Cmder{on.Keys(ctx, "*"), on.Scan(ctx, 0, "", 0), on.SScan(ctx, key, 0, "", 0), on.RandomKey(ctx)}
			}
			requireFound := func(cmds []redis.Cmder, key, where string) {
				for _, cmd := range cmds {
					values, err := result(cmd)
					require.NoError(t, err, "%s %s", cmd.Name(), where)
					require.Contains(t, fmt.Sprint(values), key, "%s %s", cmd.Name(), where)
				}
			}
			listsAtReplicas := s.deployment == "sentinel" && (s.reads == routing.ReadReplica || s.reads == routing.PreferReplica)
			for _, tag := range keyOfMaster {
				key := "{" + tag + "}set"
				p := client.Pipeline()
				p.SAdd(ctx, key, key)
				between := list(p, key)
				p.Del(ctx, key)
				_, _ = p.Exec(ctx)
				requireFound(between, key, "between two writes")

				if !listsAtReplicas {
					require.NoError(t, client.SAdd(ctx, key, key).Err())
					requireFound(list(client, key), key, "after a write")
					require.NoError(t, client.Del(ctx, key).Err())
				}
			}
		})
	}
}
