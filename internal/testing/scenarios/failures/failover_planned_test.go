//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const (
	// defaultNodeTimeout is the servers' default of cluster-node-timeout.
	defaultNodeTimeout = 15 * time.Second

	// abandonedFailover is the time after which a replica gives up a planned failover. Its master has then held all
	// writes for longer than the default ReadTimeout.
	abandonedFailover = 5 * time.Second

	plannedPause = 200 * time.Millisecond
)

// A plannedEvent is something that an operator does to the shard of a slot, while calls write to that slot.
type plannedEvent struct {
	t       *testing.T
	ctx     context.Context
	servers *realcluster.Cluster
	shard   int
	slot    uint16
	load    *writeLoad

	overran bool // the servers held writes for so long that any client reports errors
}

// In each of these events, a server holds or redirects the requests that it has already received. What it then does
// with them depends on its version, on their size, and on whether more requests follow.
func TestPlannedEventsFailNoCall(t *testing.T) {
	servers := realcluster.Start(t, realcluster.Config{Replicas: 1, NodeTimeout: defaultNodeTimeout})
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: servers.Masters()})
	defer client.Close()
	var usedSlots uint16
	for _, event := range []struct {
		name   string
		happen func(*plannedEvent)
		atomic bool
	}{
		{name: "pause of writes", happen: func(e *plannedEvent) { e.pause("write") }},
		{name: "pause of all", happen: func(e *plannedEvent) { e.pause("all") }},
		{name: "failover", happen: (*plannedEvent).failOver},
		{name: "move key by key", happen: (*plannedEvent).moveKeyByKey},
		{name: "atomic move", happen: (*plannedEvent).moveAtomically, atomic: true},
	} {
		// Each size has its own shard, because Redis votes for the replicas of one master only once in two node timeouts.
		for shard, size := range []int{100, 4 << 10, 64 << 10} {
			for _, callers := range writeCallers {
				t.Run(fmt.Sprintf("%s/%d bytes/%s", event.name, size, callers.name), func(t *testing.T) {
					if event.atomic {
						realcluster.RequireAtomicMigration(t)
					}
					// A replica that has lost an election tries again after four node timeouts.
					ctx, cancel := context.WithTimeout(t.Context(), 4*defaultNodeTimeout+harness.Timeout)
					defer cancel()
					awaitAgreement(ctx, t, servers)
					usedSlots++
					e := &plannedEvent{t: t, ctx: ctx, servers: servers, shard: shard, slot: harness.SlotOn(shard) + usedSlots}
					e.load = newWriteLoad(ctx, t, client, e.slot, size)

					e.load.during(callers, func() { event.happen(e) })
					e.load.during(callers, func() {})

					e.load.requireLedger()
					if !e.overran {
						e.load.requireNoFailure()
					}
				})
			}
		}
	}
}

// awaitAgreement waits until all nodes know the result of the previous event. A node learns that a replica has caught up
// from that replica's next message, which can take half a node timeout. PUBLISH makes each node send one at once.
func awaitAgreement(ctx context.Context, t *testing.T, servers *realcluster.Cluster) {
	for patience := 200 * time.Millisecond; ; patience *= 2 {
		for _, addr := range servers.Addrs() {
			_, err := servers.Do(ctx, addr, "publish", "gossip", "")
			require.NoError(t, err)
		}
		brief, cancel := context.WithTimeout(ctx, patience)
		err := servers.WaitReady(brief)
		cancel()
		if err == nil {
			return
		}
		require.NoError(t, ctx.Err(), "%v", err)
	}
}

// master returns the present master of a shard.
func (e *plannedEvent) master(shard int) string {
	addr, err := e.servers.Owner(e.ctx, harness.SlotOn(shard%3))
	require.NoError(e.t, err)
	return addr
}

// pause returns shortly before the pause ends. The load then stops, so no later request can wake a connection that
// the server has not fully resumed.
func (e *plannedEvent) pause(mode string) {
	_, err := e.servers.Do(e.ctx, e.master(e.shard), "client", "pause", plannedPause.Milliseconds(), mode)
	require.NoError(e.t, err)
	time.Sleep(plannedPause * 3 / 4)
}

func (e *plannedEvent) failOver() {
	replica := e.servers.Addrs()[e.shard]
	if replica == e.master(e.shard) {
		replica = e.servers.Addrs()[e.shard+3]
	}
	begun := time.Now()
	require.NoError(e.t, e.servers.Promote(e.ctx, replica))
	if took := time.Since(begun); took > abandonedFailover {
		e.t.Logf("the servers needed %v for the failover, so only the ledger is checked", took)
		e.overran = true
	}
}

func (e *plannedEvent) moveKeyByKey() {
	require.NoError(e.t, e.servers.BeginMigration(e.ctx, e.slot, e.master(e.shard+1)))
	for range 3 {
		_, err := e.servers.MoveKeys(e.ctx, e.slot, writeAccounts/2)
		require.NoError(e.t, err)
		e.load.awaitCalls(writeAccounts)
	}
	require.NoError(e.t, e.servers.FinishMigration(e.ctx, e.slot))
}

func (e *plannedEvent) moveAtomically() {
	require.NoError(e.t, e.servers.MigrateAtomically(e.ctx, e.master(e.shard+1), e.slot))
}
