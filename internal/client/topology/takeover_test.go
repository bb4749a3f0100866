package topology

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

const replica = "10.0.1.1:7000"

// failover returns a cluster in which a replica takes over from the first master after the given time.
func failover(after time.Duration) *cluster {
	c := newCluster(3)
	c.replicas[0] = []string{replica}
	c.roles[replica] = "slave"
	time.AfterFunc(after, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.addrs[0], c.replicas[0] = replica, nil
		c.roles[replica] = "master"
	})
	return c
}

// The test checks that WatchTakeover notices a failover quickly. Without it, the Tracker might notice the failover
// only at the next periodic refresh (Options.Refresh.Period).
func TestTakeoverIsNoticedSoon(t *testing.T) {
	for _, after := range []time.Duration{100 * time.Millisecond, time.Second, 1010 * time.Millisecond, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := failover(after)
			old := c.addrs[0]
			opts := c.options()
			opts.Refresh = slotmap.CacheOptions{Period: -1}
			c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
				begun := time.Now()
				noticed := make(chan time.Duration, 1)
				tracker.Subscribe(func(d slotmap.Delta) {
					if d.To.Master(0) == replica {
						c.set(c.takeovers, old, false)
						noticed <- time.Since(begun)
					}
				})
				c.set(c.takeovers, old, true)
				c.set(c.unwell, old, true)
				for range 100 {
					tracker.WatchTakeover(old) // only the first call starts a watch
				}
				took := <-noticed
				require.GreaterOrEqual(t, took, after)
				require.LessOrEqual(t, took, after+minRolePause)
				require.LessOrEqual(t, c.count("role"), int(took/minRolePause)+1)
				time.Sleep(time.Minute) // does not really wait: the test runs in virtual time
				roles := c.count("role")
				time.Sleep(time.Minute) // does not really wait: the test runs in virtual time
				require.Equal(t, roles, c.count("role"), "the watch has ended")
			})
		})
	}
}

// If no known replica answers, the Tracker must keep reloading the slot map, because the new master may be a node that
// it does not know yet.
func TestMapIsRefreshedWhileNoReplicaAnswers(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		c.set(c.takeovers, c.addrs[0], true)
		before := c.count("slots")
		tracker.WatchTakeover(c.addrs[0])
		time.Sleep(10 * time.Second) // does not really wait: the test runs in virtual time
		require.GreaterOrEqual(t, c.count("slots")-before, 10)
	})
}

func TestRateLimitDoesNotDelayTheLoadAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := failover(time.Second)
		old := c.addrs[0]
		opts := c.options()
		opts.Refresh = slotmap.CacheOptions{Period: -1}
		c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
			time.Sleep(2 * time.Second) // does not really wait: the test runs in virtual time
			for range maxQueries {
				tracker.queries.add()
			}
			before := c.count("slots")
			c.set(c.takeovers, old, true)
			tracker.WatchTakeover(old)
			synctest.Wait()
			require.Equal(t, replica, tracker.Load().Master(0))
			require.Equal(t, 2, c.count("slots")-before)
		})
	})
}

func TestMapIsRefreshedRarelyWhileTheReplicasNameTheirMaster(t *testing.T) {
	for host, want := range map[string]int{"10.0.0.1": 2, "10.0.9.9": 10} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(3)
			c.replicas[0] = []string{replica}
			c.answers[replica] = func(cmd redis.Cmder) error {
				cmd.(*redis.SliceCmd).SetVal([]any{"slave", host, int64(7000), "connect", int64(-1)})
				return nil
			}
			c.run(t, c.options(), func(t *testing.T, c *cluster, tracker *Tracker) {
				c.set(c.takeovers, c.addrs[0], true)
				before := c.count("slots")
				tracker.WatchTakeover(c.addrs[0])
				time.Sleep(10*time.Second - 1)
				require.Equal(t, want, c.count("slots")-before, "the replica follows %s", host)
			})
		})
	}
}
