//go:build integration

package client_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// Each round starts two random clusters, A and B, and the client uses A. The test kills masters of A under load and
// gives their addresses to nodes of B. Finally, it recreates A.
//
// In the soak, rounds continue until 1,000,000 writes have been acknowledged.
func TestHeavy_NoAcknowledgedWriteGoesToAnotherCluster(t *testing.T) {
	wanted := integration.Size[int64](6_000, 30_000)
	if integration.Soak() {
		wanted = 1_000_000
	}
	var writes int64
	var seed uint64
	for ; writes < wanted && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) { writes += randomRound(t, rand.New(rand.NewPCG(seed, 0))) })
	}
	t.Logf("%d acknowledged writes in %d rounds", writes, seed)
}

func randomRound(t *testing.T, random *rand.Rand) (writes int64) {
	n := newNetwork(t)
	ours, theirs := n.startRandom(7000, random), n.startRandom(8000, random)
	if random.IntN(3) == 0 {
		refuse(ours, "NOPERM not for you", "cluster myid")
		refuse(theirs, "NOPERM not for you", "cluster myid")
	}
	stray := theirs.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Count: -1})
	own := someOf(ours.Addrs(), 1+random.IntN(5), random)
	client := n.connect(slotmesh.Options{Addrs: slices.Concat(own, someOf(theirs.Addrs(), random.IntN(len(own)), random))})

	counters := startCounters(t, client)
	pause := func(least time.Duration) { time.Sleep(least + time.Duration(random.IntN(3000))*time.Millisecond) } // virtual time
	masters := ours.Masters()
	for _, i := range random.Perm(len(masters))[:1+random.IntN(len(masters))] {
		pause(0)
		require.NoError(t, ours.Kill(masters[i]))
		pause(time.Second)
		n.give(masters[i], host{theirs, someOf(theirs.Addrs(), 1, random)[0]})
		pause(0)
		require.NoError(t, ours.Promote(t.Context(), ours.Addrs()[len(masters)+i]))
	}
	pause(time.Second)
	writes = counters.stopAndCheck(t, client)

	require.NoError(t, ours.Close())
	pause(time.Second)
	n.start(clustertest.Config{Port: 7000, Masters: len(ours.Addrs())})
	require.NoError(t, client.Incr(within(t, 20*time.Second), key).Err(), "the recreated cluster is found")
	require.Zero(t, stray.Hits())
	return writes
}

// startRandom starts a cluster with a random size and random config epochs.
func (n *network) startRandom(port int, random *rand.Rand) *clustertest.Cluster {
	masters := 1 + random.IntN(4)
	c := n.start(clustertest.Config{Port: port, Masters: masters, Replicas: 1})
	for range random.IntN(6) {
		i := random.IntN(masters)
		require.NoError(n.t, c.Promote(n.t.Context(), c.Addrs()[masters+i]))
		require.NoError(n.t, c.Promote(n.t.Context(), c.Addrs()[i]))
	}
	return c
}

// someOf returns up to n random addresses.
func someOf(addrs []string, n int, random *rand.Rand) (some []string) {
	for _, i := range random.Perm(len(addrs))[:min(n, len(addrs))] {
		some = append(some, addrs[i])
	}
	return some
}

// counters are goroutines that each increment one key.
type counters struct {
	acknowledged [16]int64
	over         atomic.Bool
	running      sync.WaitGroup
}

func counterKey(i int) string { return fmt.Sprint("counter:", i) }

func startCounters(t *testing.T, client *slotmesh.Client) *counters {
	c := new(counters)
	t.Cleanup(c.stop)
	for i := range c.acknowledged {
		c.running.Go(func() {
			for !c.over.Load() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				if client.Incr(ctx, counterKey(i)).Err() == nil {
					c.acknowledged[i]++
				}
				cancel()
				time.Sleep(40 * time.Millisecond) // does not really wait: the test runs in virtual time
			}
		})
	}
	return c
}

func (c *counters) stop() {
	c.over.Store(true)
	c.running.Wait()
}

// stopAndCheck checks that the keys contain all acknowledged writes, and returns the number of these writes.
func (c *counters) stopAndCheck(t *testing.T, client *slotmesh.Client) (writes int64) {
	c.stop()
	for i, acknowledged := range c.acknowledged {
		stored, err := client.Get(t.Context(), counterKey(i)).Int64()
		require.NoError(t, err)
		assert.GreaterOrEqual(t, stored, acknowledged)
		writes += acknowledged
	}
	return writes
}
