//go:build integration

package admin_test

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/archive"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestImportNeverDestroysByTheWordOfAReplica(t *testing.T) {
	t.Parallel()
	b, s := shape{Masters: 1}.Real(t), realcluster.Start(t, realcluster.Config{Standalone: true})
	atSource := func(args ...any) {
		_, err := s.Do(t.Context(), s.Addrs()[0], args...)
		require.NoError(t, err)
	}
	plan := func(o admin.ImportOptions) (*admin.Plan, error) {
		return b.Admin.Import(t.Context(), slotmesh.Options{Addrs: s.Addrs()}, o)
	}
	check := b.Fill([]string{"both", "new"})
	atSource("MSET", "both", "old", "rescued", "rescued")
	var early []*admin.Plan
	for _, o := range []admin.ImportOptions{{Replace: true}, {DeleteExtra: true}} {
		p, err := plan(o)
		require.NoError(t, err)
		early = append(early, p)
	}
	host, port, _ := net.SplitHostPort(b.Masters[0])
	atSource("REPLICAOF", host, port) // the link stays down, because the replica lacks the password

	for i, o := range []admin.ImportOptions{{Replace: true}, {DeleteExtra: true}} {
		_, err := plan(o)
		require.ErrorIs(t, err, admin.ErrDataAtRisk)
		require.ErrorContains(t, err, b.Masters[0])
		require.ErrorIs(t, early[i].Run(t.Context(), nil), admin.ErrDataAtRisk)
	}
	rescue, err := plan(admin.ImportOptions{Match: "rescued"})
	require.ErrorContains(t, b.Try(rescue, err), "a replica whose link is down")
	rescue.Accept("stale-source")
	b.Apply(rescue, err)
	check()
}

func TestDeleteExtraNeedsASourceThatHasTheData(t *testing.T) {
	t.Parallel()
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		source, check := b.Another(shape{Masters: 1}), b.Fill(testbed.Keys(3))
		node := source.Masters[0]
		plan := func(match string) (*admin.Plan, error) {
			return b.Admin.Import(b.Context(), source.ClientOptions(), admin.ImportOptions{DeleteExtra: true, Match: match})
		}
		source.Fill([]string{"other"})
		require.ErrorContains(b, b.Try(plan("key:*")), "no key of the source matches")
		early, err := plan("")
		require.NoError(b, err)

		require.NoError(b, source.Server(node).Restart(b.Context(), node))
		source.Fill([]string{"other"})
		require.ErrorContains(b, early.Run(b.Context(), nil), "has restarted")
		source.Do(node, "SET", "slotmesh:restore", "id")
		require.ErrorContains(b, b.Try(plan("")), "unfinished restore")
		source.Do(node, "ACL", "SETUSER", "default", "-info")
		require.ErrorContains(b, b.Try(plan("")), "refuses INFO")
		check()
	})
}

func TestPruneKeepsTheBackupsOfEachCluster(t *testing.T) {
	t.Parallel()
	shape{Masters: 1, Spares: 1}.Embedded(t, func(b *bed) {
		parent := b.TempDir()
		save := func(from *bed, name string) {
			from.Apply(from.Admin.Backup(b.Context(), filepath.Join(parent, name), admin.BackupOptions{}))
			time.Sleep(time.Second)
		}
		save(b.Another(shape{Masters: 1}), "other")
		save(b, "1")
		b.Apply(b.Admin.AddNode(b.Context(), b.Spares[0], b.Masters[0]))
		save(b, "2")
		b.Apply(b.Admin.Failover(b.Context(), b.Spares[0]))
		b.Apply(b.Admin.RemoveNode(b.Context(), b.Masters, keyByKey))
		save(b, "3") // it shares no node with the first backup

		plan, err := admin.Prune(b.Context(), parent, admin.Retention{Last: 1})
		b.Apply(plan, err)
		require.Contains(b, plan.String(), "2 clusters")
		left, _ := fs.Glob(os.DirFS(parent), "*")
		require.Equal(b, []string{"3", "other"}, left)
	})
}

// "redis-cli --cluster del-node" lets a node keep its ID, so two clusters can have had the same node.
func TestPruneTellsClustersApartThatHadTheSameNode(t *testing.T) {
	parent := t.TempDir()
	for i, nodes := range [][]string{{"a1", "a2", "moved"}, {"b1", "b2"}, {"b1", "b2", "moved"}} {
		dir := filepath.Join(parent, strconv.Itoa(i))
		require.NoError(t, os.CopyFS(dir, os.DirFS(golden)))
		m, err := archive.Read(dir)
		require.NoError(t, err)
		m.Started, m.Nodes = m.Started.Add(time.Duration(i)*time.Hour), nodes
		for j := range m.Shards {
			m.Shards[j].MasterID, m.Shards[j].SourceID = nodes[0], nodes[1]
		}
		require.NoError(t, m.Write(dir))
	}
	plan, err := admin.Prune(t.Context(), parent, admin.Retention{Last: 1})
	require.NoError(t, err)
	require.NoError(t, plan.Run(t.Context(), nil))
	left, _ := fs.Glob(os.DirFS(parent), "*")
	require.Equal(t, []string{"0", "2"}, left)
}

func TestMasterThatOnlyTheOperatorCannotReachIsNotDown(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Second}.Embedded(t, func(b *bed) {
		ctx, master, replica, o := b.Context(), b.Masters[1], b.Replicas[1], b.Options
		b.Fill(testbed.Keys(20))
		b.AwaitReplicas()
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == master {
				return nil, errors.New("no route")
			}
			return b.Options.Dialer(ctx, network, addr)
		}
		cutOff := b.NewAdmin(o)
		time.Sleep(5 * time.Second)
		h, err := cutOff.Health(ctx)
		require.NoError(b, err)
		require.True(b, testbed.Finds(h, "master-unreachable"))
		giveUp := b.Try(cutOff.Fix(ctx, admin.FixOptions{GiveUp: h.Findings[0].Slots}))
		require.ErrorIs(b, giveUp, admin.ErrDataAtRisk)
		require.NotContains(b, b.Try(cutOff.Fix(ctx, admin.FixOptions{})).Error(), "GiveUp")
		for _, text := range []string{h.String(), giveUp.Error(), b.Try(cutOff.Failover(ctx, replica)).Error()} {
			require.NotRegexp(b, "(?i)takeover|force|master-down", text)
		}
		require.ErrorIs(b, b.Try(cutOff.ForceFailover(ctx, replica, admin.ForceOptions{Takeover: true})), admin.ErrDataAtRisk)
		require.ErrorIs(b, b.Try(b.Admin.ForceFailover(ctx, replica, admin.ForceOptions{})), admin.ErrDataAtRisk)

		b.Do(master, "CONFIG", "SET", "requirepass", "another")
		h, err = b.NewAdmin(b.Options).Health(ctx)
		require.NoError(b, err)
		require.Equal(b, admin.Warning, h.Status)
		require.Contains(b, h.String(), "is running, but cannot be asked")
	})
}

func TestKeysThatHaveMovedAreNotGivenUpWhileTheirMasterWorks(t *testing.T) {
	t.Parallel()
	shape{Masters: 1, Spares: 1}.Embedded(t, func(b *bed) {
		check, target, o := b.Fill(testbed.KeysIn(1, 2)), b.Spares[0], b.Options
		b.Apply(b.Admin.AddNode(b.Context(), target, ""))
		b.Open(0, b.Masters[0], target, testbed.Key(0, 0))
		o.Translate = func(addr string) string { return strings.Replace(addr, target, "127.0.0.1:1", 1) } // no node in memory has this address
		require.ErrorIs(b, b.Try(b.NewAdmin(o).Fix(b.Context(), admin.FixOptions{GiveUp: firstSlots(1)})), admin.ErrDataAtRisk)
		b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		check()
	})
}

func TestForcedFailoverReplacesAMasterBeforeTheClusterNotices(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Hour}.Embedded(t, func(b *bed) {
		check := b.Fill(testbed.Keys(20))
		b.AwaitReplicas()
		b.Kill(b.Masters[0])
		b.Apply(b.Admin.ForceFailover(b.Context(), b.Replicas[0], admin.ForceOptions{}))
		require.Contains(b, b.SlotCounts(), b.Replicas[0])
		check()
	})
}

func TestForcedFailoverWaitsForAHungMasterOnce(t *testing.T) {
	t.Parallel()
	for _, isSeed := range []bool{false, true} {
		shape{Masters: 3, Replicas: 1, NodeTimeout: time.Hour}.Embedded(t, func(b *bed) {
			b.AwaitReplicas()
			assert.NoError(b, b.Server(b.Masters[0]).Pause(b.Masters[0]))
			if !isSeed {
				b.Options.Addrs = b.Masters[1:]
			}
			start := time.Now() // in virtual time, with the default Timeout of 5 s
			b.Apply(b.NewAdmin(b.Options).ForceFailover(b.Context(), b.Replicas[0], admin.ForceOptions{}))
			require.Less(b, time.Since(start), 10*time.Second)
			require.Contains(b, b.SlotCounts(), b.Replicas[0])
		})
	}
}

func TestForcedFailoverStopsIfTheMasterAnswersAgain(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Hour}.Embedded(t, func(b *bed) {
		assert.NoError(b, b.Server(b.Masters[0]).Pause(b.Masters[0]))
		plan, err := b.Admin.ForceFailover(b.Context(), b.Replicas[0], admin.ForceOptions{})
		assert.NoError(b, b.Server(b.Masters[0]).Resume(b.Masters[0]))
		require.ErrorIs(b, b.Try(plan, err), admin.ErrDataAtRisk)
	})
}

func TestFailoverOfAMasterSaysThatNothingChanges(t *testing.T) {
	t.Parallel()
	shape{Masters: 1, Replicas: 1}.Embedded(t, func(b *bed) {
		plan, err := b.Admin.Failover(b.Context(), b.Masters[0])
		require.NoError(b, err)
		require.Empty(b, plan.Steps)
		require.Regexp(b, "already a master.*name its replica "+b.Replicas[0], plan.String())
	})
}

func TestHealthFindsKeysThatClientsLack(t *testing.T) {
	integration.Require(t) // slow
	t.Parallel()
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		plan, err := b.Admin.Restore(b.Context(), golden, admin.CopyOptions{})
		require.NoError(b, err)
		ctx, kill := context.WithCancel(b.Context())
		defer kill()
		require.ErrorIs(b, plan.Run(ctx, func(p admin.Progress) {
			if p.Done > 0 {
				kill()
			}
		}), context.Canceled)
		require.Equal(b, "unfinished-restore", b.Health().Findings[0].Code)

		b.Fill(testbed.KeysIn(1, 2))
		b.Open(0, b.Masters[0], b.Masters[1], testbed.Key(0, 0))
		stable(b, 0, b.Masters...)
		time.Sleep(time.Minute)
		require.Contains(b, b.Health().String(), "has 1 keys in slots that it does not own")
		b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		require.False(b, testbed.Finds(b.Health(), "stray-keys"))
	})
}

func TestFailedReplicaThatHangsCostsOneTimeout(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Second}.Embedded(t, func(b *bed) {
		hung := b.Replicas[0]
		assert.NoError(b, b.Server(hung).Pause(hung))
		time.Sleep(5 * time.Second)
		b.Options.Addrs, b.Options.Timeout = b.Masters, 5*time.Second
		start := time.Now() // in virtual time
		plan, err := b.NewAdmin(b.Options).Backup(b.Context(), b.TempDir(), admin.BackupOptions{})
		b.Apply(plan, err)
		require.Less(b, time.Since(start), 2*b.Options.Timeout)
		require.Contains(b, strings.Join(plan.Warnings, "\n"), hung)
	})
}

func TestPlansWarnOfMixedServers(t *testing.T) {
	t.Parallel()
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		for version, want := range map[string]string{"valkey-9.1": "mix two products", "redis-8.0": "mix versions"} {
			other, o := b.Another(shape{Spares: 1, Version: version}), b.Options
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == "other:1" {
					return other.Options.Dialer(ctx, network, other.Spares[0])
				}
				return b.Options.Dialer(ctx, network, addr)
			}
			plan, err := b.NewAdmin(o).AddNode(b.Context(), "other:1", "")
			require.NoError(b, err)
			require.Contains(b, plan.String(), want)
		}
	})
}
