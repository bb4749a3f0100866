//go:build integration

package clustertest_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// While clients write, four goroutines cause random faults in the cluster. No call may block
// forever. After all faults are repaired, all slots are served, and all nodes know the same
// owners.
func TestClusterSurvivesConcurrentFaults(t *testing.T) {
	seed := testseed.First(t)
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
	load := startLoad(within(t, time.Minute), slotmeshClient(t, c))
	go func() {
		for range load.acks { // `load` blocks if nothing receives from this channel
		}
	}()
	var group sync.WaitGroup
	for i := range uint64(4) {
		group.Go(func() {
			verbs := randomFaults{c, t, rand.New(rand.NewPCG(seed, i))}
			for range 60 {
				verbs.apply()
			}
		})
	}
	group.Wait()
	repair(t, c)
	load.stop()
	close(load.acks)
	requireHealthy(t, c)
}

// randomFaults calls random methods of the Cluster. It ignores their errors, since a call may
// be invalid: for example, Promote for a node that is down or is not a replica.
type randomFaults struct {
	c    *clustertest.Cluster
	t    *testing.T
	rand *rand.Rand
}

func (v randomFaults) node() string { return v.c.Addrs()[v.rand.IntN(len(v.c.Addrs()))] }

func (v randomFaults) nodeOrClients() string {
	if v.rand.IntN(3) == 0 {
		return clustertest.Clients
	}
	return v.node()
}

func (v randomFaults) apply() {
	ctx, slot := within(v.t, time.Minute), uint16(v.rand.IntN(openedSlots))
	verbs := []func(){
		func() { _ = v.c.Kill(v.node()) },
		func() { _ = v.c.Restart(ctx, v.node()) },
		func() { _ = v.c.Pause(v.node()) },
		func() { _ = v.c.Resume(v.node()) },
		func() { _ = v.c.Cut(v.node(), v.nodeOrClients()) },
		func() { _ = v.c.Heal(v.node(), v.nodeOrClients()) },
		func() { _ = v.c.Lag(v.node()) },
		func() { _ = v.c.CatchUp(v.node()) },
		func() { _ = v.c.Promote(ctx, v.node()) },
		func() { _ = v.c.BeginMigration(ctx, slot, v.node()) },
		func() { _, _ = v.c.Owner(ctx, slot) },
		func() { _, _ = v.c.Commands(v.node()) },
		func() { _, _ = v.c.Do(within(v.t, 10*time.Millisecond), v.node(), "PING") },
		func() { v.c.Fault(clustertest.Fault{Match: incr, Kind: clustertest.Reset}) },
		func() { v.c.Events() },
	}
	verbs[v.rand.IntN(len(verbs))]()
}

// repair ends the faults that randomFaults has caused at nodes and links.
func repair(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	addrs := c.Addrs()
	for i, addr := range addrs {
		require.NoError(t, c.Resume(addr))
		require.NoError(t, c.CatchUp(addr))
		require.NoError(t, c.Heal(addr, clustertest.Clients))
		for _, other := range addrs[:i] {
			require.NoError(t, c.Heal(addr, other))
		}
	}
	for _, addr := range addrs {
		require.NoError(t, c.Restart(t.Context(), addr))
		for slot := range openedSlots { // end all imports, because a node ignores announcements about a slot while it imports that slot
			_, _ = c.Do(t.Context(), addr, "cluster", "setslot", slot, "stable")
		}
	}
	require.NoError(t, c.CatchUp(addrs[0])) // CatchUp makes all nodes announce their slots again, now that no slot is importing
}

// openedSlots limits how many slots the function randomFaults starts to migrate.
const openedSlots = 5

// requireHealthy checks that all nodes know the same three masters, each with a replica, and
// that these masters serve their slots.
func requireHealthy(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	var serve []string
	for _, addr := range c.Addrs() {
		w := dial(t, c, addr)
		require.Contains(t, w.do("CLUSTER INFO"), "cluster_slots_ok:16384", addr)
		if strings.HasPrefix(w.do("ROLE"), "*3 $6 master") {
			serve = append(serve, addr)
		}
	}
	require.Len(t, serve, 3)
	for i := range 3 {
		owner, err := c.Owner(t.Context(), slotOf(i))
		require.NoError(t, err)
		require.Contains(t, serve, owner)
		w := dial(t, c, owner)
		w.expectOK(fmt.Sprintf("SET %s v", keyOf(i, "whole")))
		w.expect(":1", "WAIT 1 0")
		for _, addr := range c.Addrs() {
			if addr != owner {
				dial(t, c, addr).expect(moved(i, owner), "GET "+keyOf(i, "whole"))
			}
		}
	}
}
