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

func TestNodeThatHasJustStartedHidesNoReplica(t *testing.T) {
	for name, tc := range map[string]struct {
		masters, started int
		heardFrom        []string
	}{
		"one of three masters":        {masters: 3, started: 1},
		"it has heard from a replica": {masters: 3, started: 1, heardFrom: []string{replicaB}},
		"four of six masters":         {masters: 6, started: 4},
	} {
		t.Run(name, func(t *testing.T) {
			withReplicas(t, tc.masters, func(t *testing.T, c *cluster, tracker *Tracker) {
				for _, addr := range c.addrs[:tc.started] {
					c.answers[addr] = c.listing(c.all(), tc.heardFrom...)
				}
				for range 50 {
					require.NoError(t, tracker.Refresh(t.Context()))
					require.Equal(t, []string{replicaA, replicaB}, replicasIn(tracker.Load()))
				}
				require.Len(t, c.received, c.count("slots"), "the user needs no further permission")
			})
		})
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

// While a replica loads its data after a restart, it answers ROLE as a master.
func TestReplicaThatSeemsPromotedHidesNoReplica(t *testing.T) {
	withReplicas(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		c.answers[replicaA] = c.listing(c.all())
		for _, addr := range c.addrs {
			c.answers[addr] = late(time.Millisecond, c.listing(c.all(), replicaB))
		}
		tracker.newMaster.Store(new(replicaA))
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Equal(t, []string{replicaB}, replicasIn(tracker.Load()))
	})
}

func TestReplicaThatHasLeftCostsFewQueriesOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		remaining []string
		queries   int
	}{
		"another remains": {[]string{replicaB}, 2},
		"none remains":    {nil, maxVoters},
	} {
		t.Run(name, func(t *testing.T) {
			withReplicas(t, 10, func(t *testing.T, c *cluster, tracker *Tracker) {
				c.replicas[0] = tc.remaining
				for _, queries := range []int{tc.queries, 1, 1} {
					before := c.count("slots")
					require.NoError(t, tracker.Refresh(t.Context()))
					require.Equal(t, tc.remaining, replicasIn(tracker.Load()))
					require.Equal(t, queries, c.count("slots")-before)
				}
			})
		})
	}
}

// A replica that the masters have forgotten, or cannot reach, goes on listing itself.
func TestReplicaCannotKeepItselfInTheMap(t *testing.T) {
	for _, masters := range []int{1, 3, 6} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(masters)
			c.replicas[0] = []string{replicaA}
			opts := c.options()
			opts.Seeds = []string{replicaA} // a seed is queried before the fourth master
			c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
				c.replicas[0], c.answers[replicaA] = nil, c.listing(c.all(), replicaA)
				before := c.count("slots")
				require.NoError(t, tracker.Refresh(t.Context()))
				require.Empty(t, replicasIn(tracker.Load()))
				require.Equal(t, min(masters, maxVoters), c.count("slots")-before)
			})
		})
	}
}

func TestOnlyMasterHidesNoReplicaWhileItLoads(t *testing.T) {
	withReplicas(t, 1, func(t *testing.T, c *cluster, tracker *Tracker) {
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Zero(t, c.count("ping"), "no replica is missing")

		c.answers[c.addrs[0]] = func(cmd redis.Cmder) error {
			if cmd.Name() == "ping" {
				return errReply("LOADING Valkey is loading the dataset in memory")
			}
			return c.listing(c.all())(cmd)
		}
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Equal(t, []string{replicaA, replicaB}, replicasIn(tracker.Load()))

		c.answers[c.addrs[0]] = c.listing(c.all())
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Empty(t, replicasIn(tracker.Load()), "a refused PING does not keep replicas that have left")
	})
}

func TestSilentMasterDoesNotKeepAReplicaThatHasLeft(t *testing.T) {
	withReplicas(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		c.replicas[0] = []string{replicaB}
		c.answers[c.addrs[1]] = func(redis.Cmder) error {
			<-c.closed.Done()
			return c.closed.Err()
		}
		begun := time.Now()
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Equal(t, []string{replicaB}, replicasIn(tracker.Load()))
		require.Less(t, time.Since(begun), voteTime)
	})
}

func TestVoteOnReplicasWaitsForTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(2)
		c.replicas[0] = []string{replicaA}
		opts := c.options()
		opts.Refresh.MinInterval = time.Millisecond
		c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
			c.answers[c.addrs[0]] = c.listing(c.all())
			before, begun := c.count("slots"), time.Now()
			for range 20 {
				require.NoError(t, tracker.Refresh(t.Context()))
				require.Equal(t, []string{replicaA}, replicasIn(tracker.Load()))
			}
			require.LessOrEqual(t, c.count("slots")-before, maxQueries*int(1+time.Since(begun)/queryWindow))
		})
	})
}

func TestChangeOfMastersDoesNotWaitForMissingReplicas(t *testing.T) {
	withReplicas(t, 10, func(t *testing.T, c *cluster, tracker *Tracker) {
		changed := []int{1, 1, 2, 3, 4, 5, 6, 7, 8, 9}
		for _, addr := range c.addrs {
			c.answers[addr] = c.listing(changed)
		}
		before := c.count("slots")
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Equal(t, changed, c.masters(tracker.Load()))
		require.Equal(t, 2, c.count("slots")-before)
	})
}

func TestVoteOnReplicasDoesNotAwaitAMasterThatHasFailed(t *testing.T) {
	withReplicas(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		c.replicas[0] = nil
		c.report(map[int][]int{0: c.all(), 1: c.all()}) // the third master replies with LOADING
		before := c.count("slots")
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Empty(t, replicasIn(tracker.Load()))
		require.LessOrEqual(t, c.count("slots")-before, 4, "the masters, and a substitute for the one that has failed")
	})
}

func TestOutvotedMapDoesNotWinByItsReplicas(t *testing.T) {
	withReplicas(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		changed := []int{1, 1, 2}
		c.answers[c.addrs[1]], c.answers[c.addrs[2]] = c.listing(changed), c.listing(changed)
		c.answers[c.addrs[0]] = c.listing([]int{0, 0, 2}, replicaA, replicaB)
		for range 20 {
			require.NoError(t, tracker.Refresh(t.Context()))
			require.Equal(t, changed, c.masters(tracker.Load()))
		}
	})
}
