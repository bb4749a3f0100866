//go:build integration

package admin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestNodesInUseAreNeverJoined(t *testing.T) {
	shape{Masters: 2, Spares: 2}.Run(t, func(b *bed) {
		ctx, used := b.Context(), b.Spares[0]
		err := b.Try(b.Admin.Create(ctx, []string{b.Spares[1], b.Masters[0]}, 0))
		require.ErrorIs(b, err, admin.ErrNotEmpty)
		require.ErrorContains(b, err, b.Masters[0])

		early, err := b.Admin.AddNode(ctx, used, b.Masters[0])
		require.NoError(b, err)
		b.Apply(b.Admin.Create(ctx, []string{used}, 0))
		b.Do(used, "SET", "key", "value")
		require.ErrorIs(b, early.Run(ctx, nil), admin.ErrNotEmpty)
		require.ErrorContains(b, b.Try(b.Admin.Create(ctx, b.Spares, 0)), "it has 1 keys")
		require.Equal(b, "value", b.Do(used, "GET", "key"))

		b.Options.Addrs = []string{used, b.Masters[0]}
		_, err = b.NewAdmin(b.Options).Health(ctx)
		require.ErrorContains(b, err, "different clusters")
	})
}

func TestRemovedNodeDoesNotReturn(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Embedded(t, func(b *bed) {
		leaving, paused := b.Replicas[:1], b.Replicas[1]
		require.NoError(b, b.Server(paused).Pause(paused))
		require.ErrorContains(b, b.Try(b.Admin.RemoveNode(b.Context(), leaving, keyByKey)), "would miss CLUSTER FORGET")
		require.NoError(b, b.Server(paused).Resume(paused))
		b.Do(leaving[0], "ACL", "SETUSER", "default", "-flushall")
		require.Contains(b, b.Apply(b.Admin.RemoveNode(b.Context(), leaving, keyByKey))[0].Note, "refuses FLUSHALL")
		time.Sleep(90 * time.Second)
		require.Len(b, b.Health().Nodes, 3)
		require.ErrorIs(b, b.Try(b.Admin.RemoveNode(b.Context(), leaving, keyByKey)), admin.ErrUnknownNode)
	})
}

func TestCancelledRemovalRestoresReplicaMigration(t *testing.T) {
	const setting = "cluster-allow-replica-migration"
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		leaving := b.Masters[1]
		value := func() string { return fmt.Sprint(b.Do(leaving, "CONFIG", "GET", setting)) }
		b.Do(leaving, "CONFIG", "SET", setting, "yes")
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		a := b.Before(1, "MIGRATING", func() {
			assert.Contains(b, value(), "no")
			cancel()
		})
		plan, err := a.RemoveNode(ctx, []string{leaving}, keyByKey)
		require.NoError(b, err)
		require.ErrorIs(b, plan.Run(ctx, nil), context.Canceled)
		require.Contains(b, value(), "yes")
	})
}

// A handshake that completes after CLUSTER FORGET adds the node again, whatever its ID is.
func TestRemovalLeavesNoHandshakeWithTheNode(t *testing.T) {
	shape{Masters: 1, Replicas: 1}.Run(t, func(b *bed) {
		master, leaving := b.Masters[0], b.Replicas[0]
		plan, err := b.Admin.RemoveNode(b.Context(), []string{leaving}, keyByKey)
		meetAgain(b, master, b.ID(leaving))
		b.Apply(plan, err)
		require.NotContains(b, b.Do(master, "CLUSTER", "NODES"), leaving)
	})
}

func TestRemovalOfAFailedNodeLetsItsSuccessorJoin(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Embedded(t, func(b *bed) {
		master, dead := b.Masters[0], b.Replicas[0]
		id := b.ID(dead)
		b.Kill(dead)
		b.AwaitHealth(func(h *admin.Health) bool { return strings.Contains(h.String(), "(FAIL at 3") })
		meetAgain(b, master, id)
		b.Apply(b.Admin.RemoveNode(b.Context(), []string{id}, keyByKey))
		require.Contains(b, b.Do(master, "CLUSTER", "NODES"), "handshake")
	})
}

func TestConnectionStringAsAnAddressShowsNoPassword(t *testing.T) {
	const addr = "127.0.0.1:6380,password=secret"
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		_, asSeed := admin.New(admin.Options{Addrs: []string{addr}})
		_, asNode := b.Admin.AddNode(b.Context(), addr, "")
		for _, err := range []error{asSeed, asNode} {
			require.ErrorContains(b, err, "host:port")
			require.NotContains(b, err.Error(), "secret")
		}
	})
}

// Such a handshake is often left from AddNode, and can cost the replica a vote.
func TestFailoverWaitsForHandshakesWithVoters(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Run(t, func(b *bed) {
		promote := func(replica, meeting, met string) {
			a := b.Before(1, "FAILOVER", func() { assert.NotContains(b, b.Do(meeting, "CLUSTER", "NODES"), "handshake") })
			plan, err := a.Failover(b.Context(), replica)
			meetAgain(b, meeting, b.ID(met))
			b.Apply(plan, err)
		}
		b.AwaitReplicas()
		promote(b.Replicas[0], b.Masters[1], b.Replicas[0])
		promote(b.Replicas[1], b.Replicas[1], b.Masters[1])
	})
}

// meetAgain makes the node at addr start a handshake with the address of a node that it knows.
func meetAgain(b *bed, addr, id string) {
	view, _, err := survey.ParseView(b.Do(addr, "CLUSTER", "NODES").(string))
	require.NoError(b, err)
	b.Do(addr, "CLUSTER", "MEET", view[id].IP, view[id].Port, view[id].BusPort)
}

func TestReplicaThatWasPromotedSinceThePlanStays(t *testing.T) {
	shape{Masters: 3, Replicas: 1}.Run(t, func(b *bed) {
		check := b.Fill(testbed.Keys(30))
		plan, err := b.Admin.RemoveNode(b.Context(), b.Replicas[:1], keyByKey)
		b.Apply(b.Admin.Failover(b.Context(), b.Replicas[0]))
		require.ErrorContains(b, b.Try(plan, err), "has got slots")
		check()
	})
}

func TestReplicaOfARemovedMasterGetsAnother(t *testing.T) {
	shape{Masters: 1, Spares: 2}.Run(t, func(b *bed) {
		b.Apply(b.Admin.AddNode(b.Context(), b.Spares[0], ""))
		b.Apply(b.Admin.AddNode(b.Context(), b.Spares[1], b.Spares[0]))
		b.Apply(b.Admin.RemoveNode(b.Context(), b.Spares[:1], keyByKey))
		b.AwaitHealth(func(h *admin.Health) bool { return h.Status == admin.OK && len(h.Nodes) == 2 })
	})
}

func TestHealthNamesProblemsAndRemedies(t *testing.T) {
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Second}.Embedded(t, func(b *bed) {
		await := func(code string) *admin.Health {
			h := b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, code) })
			for _, f := range h.Findings {
				require.NotEmpty(b, f.Remedy, f.Code)
			}
			return h
		}
		b.AwaitHealth(testbed.IsSound)
		b.Options.Locate = func(addr string) (host, zone string) { return addr, "west" }
		b.Admin = b.NewAdmin(b.Options)
		require.Contains(b, await("same-place").String(), "zone west")

		require.NoError(b, b.Server(b.Masters[0]).(*clustertest.Cluster).Cut(b.Masters[0], b.Replicas[1]))
		await("link")
		await("suspected")
		b.Kill(b.Replicas[0])
		await("unreachable")
		require.Equal(b, admin.Warning, await("no-replica").Status)
		b.Kill(b.Masters[0])
		await("master-down")
		text, err := json.Marshal(await("cluster-down"))
		require.NoError(b, err)
		require.Contains(b, string(text), `"status":"critical"`)
	})
}

func TestTranslateAppliesOnlyToTheOperator(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		check, o := b.Fill(testbed.KeysIn(1, 3)), b.Options
		o.Translate = func(addr string) string { return "nat-" + addr }
		o.Addrs = []string{o.Translate(b.Masters[0])}
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			inner, translated := strings.CutPrefix(addr, "nat-")
			assert.True(b, translated, addr)
			return b.Options.Dialer(ctx, network, inner)
		}
		b.Apply(b.NewAdmin(o).Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		check()
	})
}

func TestNodeOfAnInterruptedRemovalJoinsWithANewID(t *testing.T) {
	shape{Masters: 1, Replicas: 1}.Run(t, func(b *bed) {
		master, node := b.Masters[0], b.Replicas[0]
		banned := b.ID(node)
		b.Do(node, "CLUSTER", "RESET", "SOFT")
		b.Do(master, "CLUSTER", "FORGET", banned)
		b.Apply(b.Admin.AddNode(b.Context(), node, master))
		require.NotEqual(b, banned, b.ID(node))
		require.Len(b, b.Health().Nodes, 2)
	})
}

func TestMasterThatNeedsAReplicaJoinsAndGetsItsFunctionsLater(t *testing.T) {
	shape{Masters: 1, Spares: 2}.Run(t, func(b *bed) {
		ctx, master := b.Context(), b.Spares[0]
		b.Do(b.Masters[0], "FUNCTION", "LOAD", library)
		b.Do(master, "CONFIG", "SET", "min-replicas-to-write", 1)
		require.Contains(b, b.Apply(b.Admin.AddNode(ctx, master, ""))[0].Note, "has no functions yet")
		b.Apply(b.Admin.AddNode(ctx, b.Spares[1], master))
		b.Apply(b.Admin.Reshard(ctx, master, firstSlots(1), atomically))
		require.EqualValues(b, 42, b.Do(master, "FCALL", "answer", 0))
	})
}

func TestMasterWithOneOfTwoReplicasGetsNoSlots(t *testing.T) {
	shape{Masters: 1, Spares: 2}.Run(t, func(b *bed) {
		ctx, master := b.Context(), b.Spares[0]
		b.Apply(b.Admin.AddNode(ctx, master, ""))
		b.Apply(b.Admin.AddNode(ctx, b.Spares[1], master))
		b.Do(master, "CONFIG", "SET", "min-replicas-to-write", 2)
		_, err := b.Admin.Reshard(ctx, master, firstSlots(1), admin.MoveOptions{})
		require.ErrorContains(b, err, "min-replicas-to-write")
	})
}
