//go:build integration

package admin_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/slotmap"
)

type (
	shape = testbed.Shape
	bed   = testbed.Bed
)

var (
	keyByKey   = admin.MoveOptions{KeyByKey: true}
	atomically = admin.MoveOptions{Atomic: true} // key by key on servers without atomic migration
)

func firstSlots(n uint16) []slotmap.Range { return []slotmap.Range{{First: 0, Last: n - 1}} }

// kills returns the minimum number of Admin crashes that a test must simulate.
func kills(short int) int {
	if integration.Soak() {
		return 200
	}
	return short
}

func requireCovered(b *bed) func() {
	return func() {
		h := b.Health()
		require.False(b, testbed.Finds(h, "uncovered", "master-down"), h.String())
	}
}

func TestKilledReshardLosesNothing(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Replicas: 1}.Everywhere(t, func(b *bed) {
		check, stop := b.Fill(testbed.KeysIn(8, 25)), b.Load(8)
		for round := 1; b.Kills < kills(8); round++ {
			to := b.Masters[round%3]
			b.Interrupt(6, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				return a.Reshard(ctx, to, firstSlots(8), admin.MoveOptions{Atomic: round%2 == 1})
			}, func() { require.NotEqual(b, admin.Critical, b.Health().Status) })
			b.RequireSettled()
			require.Equal(b, testbed.Key(7, 0), b.Do(to, "GET", testbed.Key(7, 0)))
		}
		stop()
		check()
	})
}

func TestKilledRebalanceOfSeveralPairsLosesNothing(t *testing.T) {
	shape{Masters: 4}.Run(t, func(b *bed) {
		check, stop := b.Fill(testbed.Keys(2000)), b.Load(hashtag.Slots)
		for round := 0; b.Kills < kills(2); round++ {
			want, weights := map[string]int{}, map[string]float64{}
			for i, addr := range b.Masters {
				want[addr] = 4096 + []int{60, 40, -40, -60}[(i+round)%4]
				weights[addr] = float64(want[addr])
			}
			b.Interrupt(8, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				return a.Rebalance(ctx, admin.RebalanceOptions{Weights: weights, Atomic: round%2 == 0})
			}, requireCovered(b))
			b.RequireSettled()
			require.Equal(b, want, b.SlotCounts())
		}
		stop()
		check()
	})
}

func TestKilledCreateIsFinished(t *testing.T) {
	integration.Require(t) // slow
	shape{Spares: 6}.Run(t, func(b *bed) {
		for done := 0; done < kills(1); done += b.Kills {
			if done > 0 {
				b.Kill(b.Spares...)
				b = b.Another(shape{Spares: 6})
			}
			b.Interrupt(1, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) { return a.Create(ctx, b.Spares, 1) }, nil)
			require.ElementsMatch(b, []int{5461, 5461, 5462}, slices.Collect(maps.Values(b.SlotCounts())))
			b.AwaitHealth(func(h *admin.Health) bool { return h.Status == admin.OK && len(h.Nodes) == 6 })
			b.Fill(testbed.Keys(20))()
		}
	})
}

func TestKilledChangesOfNodesLoseNothing(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Spares: 2}.Run(t, func(b *bed) {
		check, stop := b.Fill(testbed.KeysIn(6, 15)), b.Load(6)
		master, replica := b.Spares[0], b.Spares[1]
		add := func(addr, replicaOf string) testbed.Operation {
			return func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) { return a.AddNode(ctx, addr, replicaOf) }
		}
		remove := func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
			plan, err := a.RemoveNode(ctx, b.Spares, admin.MoveOptions{})
			if errors.Is(err, admin.ErrUnknownNode) {
				return new(admin.Plan), nil
			}
			return plan, err
		}
		for adding, removing := 0, 0; min(adding, removing) < kills(1); {
			adding += b.Interrupt(1, add(master, ""), requireCovered(b))
			adding += b.Interrupt(1, add(replica, master), requireCovered(b))
			b.Interrupt(1, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				return a.Reshard(ctx, master, firstSlots(6), atomically)
			}, requireCovered(b))
			if runsValkey(b) {
				returnTo(b, replica, master)
			}
			b.Interrupt(1, failover(replica), requireCovered(b))
			removing += b.Interrupt(1, remove, requireCovered(b))
			b.RequireSettled()
			require.Len(b, b.Health().Nodes, 3)
			for _, addr := range b.Spares {
				require.Contains(b, b.Do(addr, "CLUSTER", "INFO"), "cluster_known_nodes:1\r")
			}
			if b.IsReal { // restart the replica, or Redis delays its next election by four node timeouts, even after CLUSTER RESET
				// The client may still route to it, and a call that meets the restart rightly ends as Unknown.
				// Without snapshots, FLUSHALL leaves the RDB file of the node's last full sync, which may have keys.
				b.BetweenCalls(func() { require.NoError(b, b.RestartEmpty(replica)) })
			}
		}
		stop()
		check()
	})
}

// returnTo follows the advice for a replica of Valkey that has left a new master for the source of its first slot. A crash of the
// operator makes that likelier, because the replica runs SETSLOT NODE before its master.
func returnTo(b *bed, replica, master string) {
	_, port, _ := strings.Cut(master, ":")
	replication := func() string { return b.Do(replica, "INFO", "replication").(string) }
	if strings.Contains(replication(), "master_port:"+port+"\r") {
		return
	}
	b.Log("the replica has left its master")
	b.Do(replica, "CLUSTER", "REPLICATE", b.ID(master))
	b.AwaitHealth(func(h *admin.Health) bool {
		follows := func(n admin.Node) bool { return n.Addr == replica && n.MasterID == b.ID(master) }
		return slices.ContainsFunc(h.Nodes, follows) && strings.Contains(replication(), "master_link_status:up")
	})
}

func failover(replica string) testbed.Operation {
	return func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) { return a.Failover(ctx, replica) }
}

func TestKilledFailoverLosesNothing(t *testing.T) {
	testbed.Slow(t)
	shape{Masters: 3, Replicas: 1, NodeTimeout: 5 * time.Second}.Run(t, func(b *bed) {
		check, stop := b.Fill(testbed.Keys(100)), b.Load(hashtag.Slots)
		turns := slices.Concat(b.Replicas, b.Masters)
		replaced := make([]time.Time, len(turns))
		for round := 0; b.Kills < kills(1); round++ {
			i := round % len(turns)
			// Wait before the next failover of this shard. After a master has voted in a failover, it does not vote in
			// another failover of the same shard until twice the node timeout has passed.
			time.Sleep(time.Until(replaced[i].Add(10 * time.Second)))
			b.Interrupt(1, failover(turns[i]), requireCovered(b))
			replaced[i] = time.Now()
			b.RequireSettled()
			require.Contains(b, b.SlotCounts(), turns[i])
		}
		stop()
		check()
	})
}

func TestSecondOperatorIsRefused(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		second := func() error { return b.Try(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(2), keyByKey)) }
		first := b.Before(1, "MIGRATING", func() { assert.ErrorIs(b, second(), admin.ErrBusy) })
		b.Apply(first.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		require.NoError(b, second())
	})
}

func TestCancellationEndsTheWaitForANodeThatHangs(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		to := b.Masters[1]
		a := b.Before(1, "IMPORTING", func() { assert.NoError(b, b.Server(to).Pause(to)) })
		plan, err := a.Reshard(b.Context(), to, firstSlots(1), keyByKey)
		require.NoError(b, err)
		ctx, cancel := context.WithTimeout(b.Context(), time.Second)
		defer cancel()
		start := time.Now()
		require.ErrorIs(b, plan.Run(ctx, nil), context.DeadlineExceeded)
		require.Equal(b, 2*time.Second, time.Since(start), "one more second to finish the open slot")

		require.NoError(b, b.Server(to).Resume(to))
		b.Apply(plan, nil)
		b.RequireSettled()
	})
}
