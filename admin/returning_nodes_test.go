//go:build integration

package admin_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/slotmap"
)

func runsValkey(b *bed) bool {
	return b.IsReal && realcluster.ServerVersion(b).AtLeast(realcluster.Valkey(8, 0))
}

// restartIfValkey starts a dead target again that was replaced, because a move on Valkey does not go on without it.
func restartIfValkey(b *bed, dead string) {
	if runsValkey(b) {
		require.NoError(b, b.Server(dead).Restart(b.Context(), dead))
		b.AwaitHealth(func(h *admin.Health) bool {
			return !testbed.Finds(h, "disagreement", "replica-link", "unreachable", "cluster-down")
		})
	}
}

// returnIfValkey is like restartIfValkey, but works in the background, and first waits until the replica has taken over.
func returnIfValkey(b *bed, dead, replica string) {
	if !runsValkey(b) {
		return
	}
	done := make(chan struct{})
	b.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for ctx := b.Context(); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if info, _ := b.Server(replica).Do(ctx, replica, "INFO", "replication"); strings.Contains(fmt.Sprint(info), "role:master") {
				assert.NoError(b, b.Server(dead).Restart(context.WithoutCancel(ctx), dead))
				return
			}
		}
	}()
}

func TestMoveStopsWhileItsDeadTargetCouldReturnWithOpenSlots(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Real(t)
	if !runsValkey(b) {
		for _, addr := range b.Options.Addrs {
			b.Do(addr, "CONFIG", "SET", "cluster-allow-replica-migration", "no")
		}
	}
	ctx, check, dead, successor := t.Context(), b.Fill(testbed.KeysIn(2, 50)), b.Masters[1], b.Replicas[1]
	a := b.Before(3, "MIGRATE", func() {
		b.AwaitReplicas()
		b.Kill(dead)
		b.AwaitHealth(func(*admin.Health) bool { return b.SlotCounts()[successor] > 0 })
	})
	plan, err := a.Reshard(ctx, dead, firstSlots(2), keyByKey)
	require.NoError(t, err)
	running, stop := context.WithCancel(ctx)
	defer stop()
	require.ErrorIs(t, plan.Run(running, func(p admin.Progress) {
		if strings.Contains(p.Waiting, "nodes.conf") {
			stop()
		}
	}), context.Canceled)
	for _, err := range []error{
		b.Try(b.Admin.Reshard(ctx, successor, firstSlots(2), admin.MoveOptions{})), b.Try(b.Admin.Fix(ctx, admin.FixOptions{})),
	} {
		require.ErrorIs(t, err, admin.ErrDataAtRisk)
		require.ErrorContains(t, err, "nodes.conf")
	}
	require.Contains(t, b.Health().String(), "nodes.conf")

	plan, err = b.Admin.RemoveNode(ctx, []string{dead}, keyByKey)
	require.Contains(t, plan.String(), "delete its cluster-config-file")
	b.Apply(plan, err)
	b.RequireSettled()
	check()
}

// relocate stops all nodes, and starts each with its files at the address of the spare with the same index.
func relocate(b *bed, nodes []string) {
	dir := func(addr string) string {
		dir, err := b.Server(addr).(*realcluster.Cluster).Dir(addr)
		require.NoError(b, err)
		return dir
	}
	b.Kill(slices.Concat(nodes, b.Spares)...)
	for i, addr := range nodes {
		for _, name := range []string{"nodes.conf", "dump.rdb"} {
			require.NoError(b, os.Rename(filepath.Join(dir(addr), name), filepath.Join(dir(b.Spares[i]), name)))
		}
		require.NoError(b, b.Server(b.Spares[i]).Restart(b.Context(), b.Spares[i]))
	}
}

func TestFixJoinsNodesThatAllHaveNewAddresses(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1, Spares: 4}.Real(t)
	ctx, keys, old := t.Context(), testbed.Keys(50), slices.Concat(b.Masters, b.Replicas)
	b.Fill(keys)
	b.AwaitReplicas()
	for _, addr := range slices.Concat(b.Replicas, b.Masters) { // no replica gets ahead of the file of its master
		b.Await(func() error { _, err := b.Server(addr).Do(ctx, addr, "SAVE"); return err })
	}
	relocate(b, old)
	b.Options.Addrs = b.Spares

	// The second master cannot be identified, and its replica is not named.
	o := b.Options
	o.Addrs = b.Spares[:3]
	b.Do(b.Spares[1], "ACL", "SETUSER", "default", "-info")
	err := b.Try(b.NewAdmin(o).Fix(ctx, admin.FixOptions{GiveUp: firstSlots(16384)}))
	require.ErrorIs(t, err, admin.ErrDataAtRisk)
	require.ErrorContains(t, err, "does not tell its ID")
	b.Do(b.Spares[1], "ACL", "SETUSER", "default", "+@all")

	// This Admin first sees only one of the nodes.
	reachable := b.Spares[:1]
	o.Addrs, o.Dialer = b.Spares, func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !slices.Contains(reachable, addr) {
			return nil, os.ErrNotExist
		}
		return b.Options.Dialer(ctx, network, addr)
	}
	b.Admin = b.NewAdmin(o)
	require.Equal(t, admin.Critical, b.Health().Status)
	reachable = b.Spares
	require.True(t, testbed.Finds(mustHealth(b, b.NewAdmin(b.Options)), "new-address"))

	b.Apply(b.Admin.Fix(ctx, admin.FixOptions{}))
	b.AwaitHealth(testbed.IsSound)
	b.RequireKeys(keys)
}

func mustHealth(b *bed, a *admin.Admin) *admin.Health {
	h, err := a.Health(b.Context())
	require.NoError(b, err)
	return h
}

func TestKeysThatAPromotedReplicaTrimsAreNamed(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	t.Parallel()
	for name, avoided := range map[string]bool{"lost": false, "avoided as the plan advises": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Real(t)
			ctx, first, check := t.Context(), b.Masters[0], b.Fill(testbed.KeysIn(1, 100))
			b.Apply(b.Admin.Reshard(ctx, b.Masters[1], firstSlots(1), atomically))
			if avoided {
				b.Apply(b.Admin.Reshard(ctx, b.Masters[1], []slotmap.Range{{First: 1, Last: 1}}, atomically))
			}
			a := b.Before(4, "MIGRATE", func() { b.AwaitReplicas(); b.Kill(first) })
			plan, err := a.Reshard(ctx, first, firstSlots(1), keyByKey)
			require.NoError(t, err)
			require.Equal(t, !avoided, strings.Contains(plan.String(), "deletes the moved keys"))
			if avoided {
				b.Apply(plan, nil)
				check()
			} else {
				require.ErrorContains(t, plan.Run(ctx, nil), "received slot 0")
			}
		})
	}
}

func TestHeavy_SettingOfALeavingMasterDoesNotStopItsRemoval(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Real(t)
	if runsValkey(b) {
		t.Skip("a dead target of Valkey always stops the move: set SLOTMESH_SERVER to a redis-server, as CI does")
	}
	// A survey lists the nodes by address. The first master leaves, and the target of slot 0 dies.
	ctx, first := t.Context(), slices.Index(b.Masters, slices.Min(b.Masters))
	leaving := b.Masters[first]
	b.Apply(b.Admin.Reshard(ctx, leaving, firstSlots(1), keyByKey))
	check := b.Fill(testbed.KeysIn(1, 50))
	var dead, successor string
	a := b.Before(3, "MIGRATE", func() {
		b.AwaitReplicas()
		b.Kill(dead)
		b.AwaitHealth(func(*admin.Health) bool { return b.SlotCounts()[successor] > 0 })
	})
	plan, err := a.RemoveNode(ctx, []string{leaving}, keyByKey)
	require.NoError(t, err)
	step := slices.IndexFunc(plan.Steps, func(s admin.Step) bool { return len(s.Slots) > 0 && s.Slots[0].First == 0 })
	target := slices.IndexFunc(b.Masters, func(addr string) bool { return b.ID(addr) == plan.Steps[step].To })
	dead, successor = b.Masters[target], b.Replicas[target]

	running, stop := context.WithCancel(ctx)
	defer stop()
	err = testbed.Finish(running, plan, func(p admin.Progress) {
		if p.Phase == "forget the nodes" || strings.Contains(p.Waiting, "nodes.conf") {
			stop()
		}
	})
	require.ErrorContains(t, err, "forget the nodes")
	check()
}

func TestSameReshardResumesAfterItsTargetHasReturnedAsAReplica(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Real(t)
	ctx, check, dead, successor := t.Context(), b.Fill(testbed.KeysIn(2, 5)), b.Masters[1], b.Replicas[1]
	before := b.SlotCounts()[dead]
	dir, err := b.Server(dead).(*realcluster.Cluster).Dir(dead)
	require.NoError(t, err)
	b.Open(0, b.Masters[0], dead, testbed.Key(0, 0))
	b.AwaitReplicas()
	b.Kill(dead)
	b.AwaitHealth(func(*admin.Health) bool { return b.SlotCounts()[successor] > 0 })

	file := filepath.Join(dir, "nodes.conf")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, regexp.MustCompile(` \[[^]]*\]`).ReplaceAll(text, nil), 0o600))
	require.NoError(t, b.Server(dead).Restart(ctx, dead))
	b.AwaitHealth(func(h *admin.Health) bool {
		return !testbed.Finds(h, "disagreement", "replica-link", "unreachable", "cluster-down", "no-replica")
	})

	plan, err := b.Admin.Reshard(ctx, dead, firstSlots(2), keyByKey)
	b.Apply(plan, err)
	require.Contains(t, plan.String(), "is a replica now")
	require.Equal(t, before+2, b.SlotCounts()[successor])
	check()
}
