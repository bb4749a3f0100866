package topology

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

const replicaA, replicaB = "10.0.1.1:7000", "10.0.1.2:7000"

// withReplicas runs a test on a cluster whose first master has two replicas.
func withReplicas(t *testing.T, masters int, test func(t *testing.T, c *cluster, tracker *Tracker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(masters)
		c.replicas[0] = []string{replicaA, replicaB}
		c.run(t, c.options(), test)
	})
}

// listing returns the answer of a node that names the given masters, as in cluster.reports, and only these replicas of master 0.
func (c *cluster) listing(masters []int, replicas ...string) func(redis.Cmder) error {
	view := &cluster{addrs: c.addrs, replicas: map[int][]string{0: replicas}}
	return func(cmd redis.Cmder) error {
		if slots, ok := cmd.(*redis.SliceCmd); ok {
			slots.SetVal(view.slots(masters))
			return nil
		}
		return errReply("NOPERM this user has no permissions to run the command")
	}
}

// late delays an answer, so that others arrive before it.
func late(d time.Duration, answer func(redis.Cmder) error) func(redis.Cmder) error {
	return func(cmd redis.Cmder) error {
		time.Sleep(d)
		return answer(cmd)
	}
}

func replicasIn(slots *slotmap.Map) []string {
	return slices.Sorted(slices.Values(replicaAddrs(slots)))
}

// loading returns the answers of a node that loads its data, and lists only the given replicas.
func (c *cluster) loading(replicas ...string) func(redis.Cmder) error {
	return func(cmd redis.Cmder) error {
		if cmd.Name() == "ping" {
			return errReply("LOADING Valkey is loading the dataset in memory")
		}
		return c.listing(c.all(), replicas...)(cmd)
	}
}

func TestMasterThatLoadsHidesNoReplica(t *testing.T) {
	for _, tc := range []struct{ masters, loading int }{{1, 1}, {3, 1}, {3, 3}, {6, 4}} {
		withReplicas(t, tc.masters, func(t *testing.T, c *cluster, tracker *Tracker) {
			for _, addr := range c.addrs[:tc.loading] {
				c.answers[addr] = c.loading()
			}
			for range 20 {
				_ = tracker.Refresh(t.Context()) // it can fail if all masters load
				require.Equal(t, []string{replicaA, replicaB}, replicasIn(tracker.Load()), tc)
			}
		})
	}
}

func TestMasterHidesNoReplicaRightAfterItsLoad(t *testing.T) {
	for info, want := range map[string][]string{
		"cluster_state:fail\r\ncluster_slots_ok:16384\r\n": {replicaA, replicaB},
		"cluster_state:fail\r\ncluster_slots_ok:10923\r\n": nil, // an outage, which can last for days
		"cluster_state:ok\r\ncluster_slots_ok:16384\r\n":   nil,
	} {
		for _, masters := range []int{1, 3} {
			withReplicas(t, masters, func(t *testing.T, c *cluster, tracker *Tracker) {
				for _, addr := range c.addrs {
					c.answers[addr] = func(cmd redis.Cmder) error {
						if text, ok := cmd.(*redis.StringCmd); ok && cmd.Args()[1] == "info" {
							text.SetVal(info)
							return nil
						}
						return c.listing(c.all())(cmd)
					}
				}
				_ = tracker.Refresh(t.Context()) // it can fail if all masters have just started
				require.Equal(t, want, replicasIn(tracker.Load()), info)
			})
		}
	}
}

func TestSeedThatHasJustStartedHidesNoReplicaFromTheFirstMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3)
		c.answers[c.addrs[0]] = c.listing(c.all())
		for _, addr := range c.addrs[1:] {
			c.answers[addr] = late(time.Millisecond, c.listing(c.all(), replicaA))
		}
		opts := c.options()
		opts.Seeds = c.addrs
		c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
			require.Equal(t, []string{replicaA}, replicasIn(tracker.Load()))
		})
	})
}

// While a replica loads its data after a restart, it answers ROLE as a master, and lists only itself.
func TestReplicaThatLoadsHidesNoReplica(t *testing.T) {
	withReplicas(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		c.answers[replicaA] = c.loading(replicaA)
		for _, addr := range c.addrs {
			c.answers[addr] = late(time.Millisecond, c.listing(c.all(), replicaA, replicaB))
		}
		tracker.newMaster.Store(new(replicaA))
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Equal(t, []string{replicaA, replicaB}, replicasIn(tracker.Load()))
	})
}

// The nodes refuse the PING, as they do for a user without that permission.
func TestOnlyTheLastReplicasThatLeaveCostAPing(t *testing.T) {
	withReplicas(t, 6, func(t *testing.T, c *cluster, tracker *Tracker) {
		for _, step := range []struct {
			remaining []string
			pings     int
		}{{[]string{replicaB}, 0}, {nil, 1}, {nil, 1}} {
			for _, addr := range c.addrs {
				c.answers[addr] = c.listing(c.all(), step.remaining...)
			}
			before := c.count("slots")
			require.NoError(t, tracker.Refresh(t.Context()))
			require.Equal(t, step.remaining, replicasIn(tracker.Load()))
			require.Equal(t, 1, c.count("slots")-before)
			require.Equal(t, step.pings, c.count("ping"))
		}
	})
}

func TestFirstMapTakesNoReplicaFromASeedThatIsOutvotedOrForgotten(t *testing.T) {
	for name, tc := range map[string]struct {
		seed    string
		masters []int
	}{"forgotten": {replicaA, []int{0, 1, 2}}, "outvoted": {"10.0.2.1:7000", []int{0, 0, 2}}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(3)
			c.answers[c.addrs[0]], c.answers[tc.seed] = c.listing(c.all()), late(time.Millisecond, c.listing(tc.masters, replicaA, replicaB))
			for _, addr := range c.addrs[1:] {
				c.answers[addr] = late(2*time.Millisecond, c.listing(c.all()))
			}
			opts := c.options()
			opts.Seeds = []string{c.addrs[0], tc.seed, c.addrs[1]}
			c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
				require.Equal(t, c.all(), c.masters(tracker.Load()), name)
				require.Empty(t, replicasIn(tracker.Load()), name)
			})
		})
	}
}

// Only a first map without any replica is suspicious. Otherwise a node that lists more may just be late.
func TestVoteKeepsItsReplicasUnlessItsFirstMapHasNone(t *testing.T) {
	c := newCluster(3)
	mapOf := func(replicas ...string) *slotmap.Map {
		cmd := redis.NewSliceCmd(t.Context())
		require.NoError(t, c.listing(c.all(), replicas...)(cmd))
		slots, err := slotmap.Parse(cmd.Val(), c.addrs[0])
		require.NoError(t, err)
		return slots
	}
	none, one, both := mapOf(), mapOf(replicaA), mapOf(replicaA, replicaB)
	v := &vote{addrs: c.addrs, views: []answer{{slots: both}}}
	require.Same(t, both, v.withReplicas(none))
	require.Same(t, one, v.withReplicas(one))
	v.known = both
	require.Same(t, none, v.withReplicas(none))
}
