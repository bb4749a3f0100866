//go:build integration

package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestPromoteSwapsMasterAndReplica(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{Replicas: 2})
	old, replica, sibling, other := c.Masters()[0], c.Addrs()[3], c.Addrs()[6], c.Masters()[1]
	dial(t, c, old).expectOK("SET " + keyOf(0, "k") + " v")
	require.NoError(t, c.Promote(t.Context(), replica))

	for _, addr := range []string{old, sibling, other} {
		dial(t, c, addr).expect(moved(0, replica), "GET "+keyOf(0, "k"))
	}
	w := dial(t, c, replica)
	w.expect("$1 v", "GET "+keyOf(0, "k"))
	w.expectOK("SET " + keyOf(0, "k") + " new")
	require.True(t, strings.HasPrefix(w.do("ROLE"), "*3 $6 master"))
	w.expect(":2", "WAIT 2 0")
	for _, addr := range []string{old, sibling} {
		r := dial(t, c, addr)
		require.True(t, strings.HasPrefix(r.do("ROLE"), "*5 $5 slave"))
		r.expectOK("READONLY")
		r.expect("$3 new", "GET "+keyOf(0, "k"))
	}
	owner, err := c.Owner(t.Context(), slotOf(0))
	require.NoError(t, err)
	require.Equal(t, replica, owner)
	require.Equal(t, old, c.Masters()[0], "who started as master")
}

func TestPromoteNeedsARunningReplica(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
	replica := c.Addrs()[3]
	require.ErrorContains(t, c.Promote(t.Context(), c.Masters()[0]), "it is a master")
	require.NoError(t, c.Pause(replica))
	require.ErrorContains(t, c.Promote(t.Context(), replica), replica)
	require.NoError(t, c.Kill(replica))
	require.ErrorContains(t, c.Promote(t.Context(), replica), "is down")
}

// If the master is unreachable, the replica takes over with the data that it has. The old master later comes back as a
// replica. It then loses the writes that never reached the new master.
func TestPromoteWhileMasterIsUnreachable(t *testing.T) {
	for name, away := range map[string]struct {
		leave func(c *clustertest.Cluster, master, replica string) error
		back  func(ctx context.Context, c *clustertest.Cluster, master, replica string) error
	}{
		"killed": {
			func(c *clustertest.Cluster, master, _ string) error { return c.Kill(master) },
			func(ctx context.Context, c *clustertest.Cluster, master, _ string) error {
				return c.Restart(ctx, master)
			},
		},
		"paused": {
			func(c *clustertest.Cluster, master, _ string) error { return c.Pause(master) },
			func(_ context.Context, c *clustertest.Cluster, master, _ string) error { return c.Resume(master) },
		},
		"cut off": {
			(*clustertest.Cluster).Cut,
			func(_ context.Context, c *clustertest.Cluster, master, replica string) error {
				return c.Heal(master, replica)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
				master, replica := c.Masters()[0], c.Addrs()[3]
				w := dial(t, c, master)
				w.expectOK("SET "+keyOf(0, "both")+" v", "SET "+keyOf(0, "changed")+" v")
				require.NoError(t, away.leave(c, master, replica))
				if name == "cut off" {
					w.expectOK("SET "+keyOf(0, "lost")+" v", "SET "+keyOf(0, "changed")+" lost")
				}
				require.NoError(t, c.Promote(t.Context(), replica))
				now := dial(t, c, replica)
				now.expectOK("SET " + keyOf(0, "new") + " v")

				require.NoError(t, away.back(t.Context(), c, master, replica))
				back := dial(t, c, master)
				back.expectOK("READONLY")
				for _, key := range []string{"both", "changed", "new"} {
					now.expect("$1 v", "GET "+keyOf(0, key))
					back.expect("$1 v", "GET "+keyOf(0, key))
				}
				now.expect("$-1", "GET "+keyOf(0, "lost"))
				back.expect("$-1", "GET "+keyOf(0, "lost"))
				require.True(t, strings.HasPrefix(back.do("ROLE"), "*5 $5 slave"))
				now.expectOK("SET " + keyOf(0, "new") + " newer")
				back.expect("$5 newer", "GET "+keyOf(0, "new"))
				require.NoError(t, c.Promote(t.Context(), master), "and back")
				back.expectOK("SET " + keyOf(0, "new") + " newest")
			})
		})
	}
}

// The test promotes a replica in two cases: while the master is reachable, and after the master was killed. Neither
// case may lose an acknowledged write, because the replica gets each write before the client gets the reply.
func TestPromoteLosesNoAcknowledgedWrite(t *testing.T) {
	promote := func(t *testing.T, c *clustertest.Cluster, master, replica string) {
		require.NoError(t, c.Promote(t.Context(), replica))
	}
	kill := func(t *testing.T, c *clustertest.Cluster, master, replica string) {
		require.NoError(t, c.Kill(master))
		require.NoError(t, c.Promote(t.Context(), replica))
		require.NoError(t, c.Restart(t.Context(), master))
	}
	for name, failover := range map[string]func(t *testing.T, c *clustertest.Cluster, master, replica string){
		"handed over": promote, "killed": kill,
	} {
		t.Run(name, func(t *testing.T) {
			eachClient(t, func(t *testing.T, connect newClient) {
				c := clustertest.Start(t, clustertest.Config{Replicas: 1})
				load := startLoad(within(t, time.Minute), connect(t, c))
				for i := range 6 {
					load.waitForAcks(100)
					pair := []string{c.Masters()[0], c.Addrs()[3]}
					failover(t, c, pair[i%2], pair[(i+1)%2])
				}
				load.waitForAcks(100)
				load.stop()
				w, r := dial(t, c, c.Masters()[0]), dial(t, c, c.Addrs()[3])
				r.expectOK("READONLY")
				for i := range load.acked {
					n := load.check(t, w, i, name == "handed over")
					// The replica's value may be greater than n: load.stop cancels INCR calls, but the master may
					// still execute them. So read the master again after the replica, and use the new value as the
					// upper limit.
					var size, copied int
					_, err := fmt.Sscanf(r.do("GET "+keyOf(0, fmt.Sprint(i))), "$%d %d", &size, &copied)
					require.NoError(t, err)
					require.GreaterOrEqual(t, copied, n)
					require.LessOrEqual(t, copied, load.check(t, w, i, name == "handed over"))
				}
			})
		})
	}
}

// A load increments several counters concurrently. Each counter has its own key in the first
// slot.
type load struct {
	cancel context.CancelFunc
	group  sync.WaitGroup
	acks   chan struct{} // receives a value for each acknowledged INCR

	acked   [4]int
	unknown [4]int // failed INCRs: the node may have executed them
}

func startLoad(ctx context.Context, client redis.UniversalClient) *load {
	l := &load{acks: make(chan struct{})}
	ctx, l.cancel = context.WithCancel(ctx)
	for i := range l.acked {
		l.group.Go(func() { l.run(ctx, client, i) })
	}
	return l
}

func (l *load) run(ctx context.Context, client redis.UniversalClient, i int) {
	for ctx.Err() == nil {
		if client.Incr(ctx, keyOf(0, fmt.Sprint(i))).Err() != nil {
			l.unknown[i]++
			continue
		}
		l.acked[i]++
		select {
		case l.acks <- struct{}{}:
		case <-ctx.Done():
		}
	}
}

// waitForAcks waits until n more INCRs were acknowledged.
func (l *load) waitForAcks(n int) {
	for range n {
		<-l.acks
	}
}

func (l *load) stop() {
	l.cancel()
	l.group.Wait()
}

// check verifies that counter i includes all acknowledged INCRs, and returns its value. If `exact` is true, it also
// verifies that at most one INCR has failed. Pass true only if no connection broke during the test.
func (l *load) check(t *testing.T, w *rawConn, i int, exact bool) (n int) {
	t.Helper()
	n = integerReply(w, "INCRBY "+keyOf(0, fmt.Sprint(i))+" 0")
	require.GreaterOrEqual(t, n, l.acked[i], "an INCR that was acknowledged is lost")
	if exact {
		require.LessOrEqual(t, n, l.acked[i]+1)
		require.LessOrEqual(t, l.unknown[i], 1)
	}
	return n
}

// The old master answers the blocked client with an error, and the client blocks at the new
// master instead.
func TestBlockedClientsMoveToNewMaster(t *testing.T) {
	eachClient(t, func(t *testing.T, connect newClient) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
		client := connect(t, c)
		require.NoError(t, client.Ping(t.Context()).Err())
		pop := clustertest.Selector{Command: "blpop"}
		waiting := c.Fault(clustertest.Fault{Match: pop, Count: -1})
		popped := make(chan string)
		go func() {
			for {
				got, err := client.BLPop(t.Context(), 0, keyOf(0, "list")).Result()
				if err == nil {
					popped <- got[1]
					return
				}
				if errors.Is(err, context.Canceled) {
					popped <- err.Error()
					return
				}
			}
		}()
		require.NoError(t, waiting.Wait(t.Context(), 1))
		require.NoError(t, c.Promote(t.Context(), c.Addrs()[3]))
		dial(t, c, c.Addrs()[3]).expect(":1", "RPUSH "+keyOf(0, "list")+" v")
		require.Equal(t, "v", <-popped)
	})
}
