//go:build integration

package admin_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/slotmap"
)

// checkedBy runs a plan that must succeed, and returns what it says that it has checked.
func checkedBy(b *bed) func(*admin.Plan, error) string {
	return func(plan *admin.Plan, err error) (checked string) {
		b.Helper()
		require.NoError(b, err)
		require.NoError(b, testbed.Finish(b.Context(), plan, func(p admin.Progress) { checked += p.Checked }))
		return checked
	}
}

func TestMoveSaysWhatItHasChecked(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Run(t, func(b *bed) {
		b.Fill(testbed.KeysIn(3, 4))
		plan, err := b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(5), admin.MoveOptions{})
		require.Equal(b, "checked the keys and dropped commands at the new masters (slots: 5, keys: 12, replicas compared: 1)",
			checkedBy(b)(plan, err))
		require.Contains(b, plan.Steps[len(plan.Steps)-1].Text, "check that the targets and their replicas have the keys")

		blind := b.Misinformed("unexpected_error_replies:0", "")
		require.Contains(b, checkedBy(b)(blind.Reshard(b.Context(), b.Masters[0], firstSlots(3), keyByKey)), "not checked: dropped commands at")
	})
}

// afterFirstGroup runs a plan, and calls f when its first slots have moved.
func afterFirstGroup(b *bed, plan *admin.Plan, f func()) error {
	once := sync.OnceFunc(f)
	return testbed.Finish(b.Context(), plan, func(p admin.Progress) {
		if p.Done > 0 {
			once()
		}
	})
}

func TestRestartOfTheTargetBetweenGroupsNamesTheEarlierSlots(t *testing.T) {
	shape{Masters: 2}.Everywhere(t, func(b *bed) {
		to := b.Masters[1]
		b.Fill(testbed.KeysIn(300, 1))
		plan, err := b.Admin.Reshard(b.Context(), to, firstSlots(300), keyByKey)
		require.NoError(b, err)
		err = afterFirstGroup(b, plan, func() { assert.NoError(b, b.Server(to).Restart(b.Context(), to)) })
		require.ErrorIs(b, err, admin.ErrDataAtRisk)
		require.ErrorContains(b, err, "restarted while it received 128 slots (0-127), and 0 of 128 keys are there: ")
		require.Regexp(b, "may have expired.* lost: a copy may still exist in a backup", err.Error())
		require.Equal(b, 8192+128, b.SlotCounts()[to])
	})
}

func TestRestartOfTheTargetThatLosesNothingIsNoAlarm(t *testing.T) {
	t.Parallel()
	for name, config := range map[string][]string{"append-only file": {"appendonly yes"}, "snapshot": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := shape{Masters: 2, Config: config}.Real(t)
			to, keys := b.Masters[1], testbed.KeysIn(200, 1)
			b.Fill(keys)
			plan, err := b.Admin.Reshard(t.Context(), to, firstSlots(200), keyByKey)
			require.NoError(t, err)
			require.NoError(t, afterFirstGroup(b, plan, func() {
				b.Do(to, "SAVE")
				assert.NoError(t, b.Server(to).Restart(t.Context(), to))
			}))
			b.RequireKeys(keys)
		})
	}
}

func TestMoveThatGivesUpOnADeadTargetNamesWhatItHadSent(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(200, 1))
		plan, err := b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(200), keyByKey)
		require.NoError(b, err)
		require.ErrorContains(b, afterFirstGroup(b, plan, func() { b.Kill(b.Masters[1]) }), "128 slots (0-127) with 128 keys: count them yourself")
	})
}

func TestMoveSaysThatADelLeavesTheCountUnproven(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		keys := testbed.KeysIn(1, 10)
		b.Fill(keys)
		a := b.Before(1, "IMPORTING", func() { b.Do(b.Masters[0], "DEL", keys[0], keys[1]) })
		require.Contains(b, checkedBy(b)(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)), "not checked: whether clients have removed")
	})
}

func TestRestartWithoutTheAppendOnlyFileIsALossOfFewKeysToo(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Config: []string{"appendonly yes"}}.Real(t)
	to := b.Masters[1]
	b.Fill(testbed.KeysIn(1, 2000))
	b.Do(b.Masters[0], "DEL", testbed.Key(0, 0))
	a := b.Before(3, "MIGRATE", func() { assert.NoError(t, b.RestartEmpty(to)) })
	require.ErrorContains(t, b.Try(a.Reshard(t.Context(), to, firstSlots(1), keyByKey)), "restarted while it received slot 0")
}

func TestLastLineCountsTheKeysThatAreThereAtTheEnd(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		b.Fill(testbed.KeysIn(200, 1))
		plan, err := b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(200), keyByKey)
		require.NoError(b, err)
		var checked string
		flush := sync.OnceFunc(func() { b.Do(b.Masters[1], "FLUSHALL") })
		require.NoError(b, testbed.Finish(b.Context(), plan, func(p admin.Progress) {
			checked = p.Checked
			if p.Done == 128 {
				flush()
			}
		}))
		require.Regexp(b, "keys: 72,.*the sources had 200", checked)
	})
}

func TestReplicaWithMoreKeysIsAFinding(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	to := b.Masters[1]
	b.Do(to, "EVAL", "redis.call('set', KEYS[1], 1) redis.set_repl(redis.REPL_NONE) return redis.call('del', KEYS[1])", 1, testbed.Key(16383, 0))
	b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "replica-surplus") })
	require.Contains(t, checkedBy(b)(b.Admin.Reshard(t.Context(), to, firstSlots(1), keyByKey)), "it has 1 instead of 0")
}

type slowConn struct{ net.Conn }

// Write delivers the request 300 ms later.
func (c slowConn) Write(p []byte) (int, error) {
	request := slices.Clone(p)
	time.AfterFunc(300*time.Millisecond, func() { _, _ = c.Conn.Write(request) })
	return len(p), nil
}

func TestSlowSecondReplicaDelaysNoGroup(t *testing.T) {
	shape{Masters: 2, Replicas: 2}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(300, 1))
		o := b.Options
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := b.Options.Dialer(ctx, network, addr)
			if err == nil && addr == b.Replicas[1] {
				c = slowConn{c}
			}
			return c, err
		}
		plan, err := b.NewAdmin(o).Reshard(b.Context(), b.Masters[1], firstSlots(300), admin.MoveOptions{})
		require.NoError(b, err)
		var checked string
		reached := map[int64]time.Time{} // in virtual time
		require.NoError(b, testbed.Finish(b.Context(), plan, func(p admin.Progress) {
			if reached[p.Done].IsZero() {
				reached[p.Done] = time.Now()
			}
			checked = p.Checked
		}))
		require.WithinDuration(b, reached[128], reached[256], 299*time.Millisecond)
		require.Contains(b, checked, "replicas compared: 2")
	})
}

func TestReplicaThatLosesKeysStopsTheMove(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	b.Fill(testbed.KeysIn(2, 2001)) // too many for one group
	a := b.Before(1, "NODE", func() { b.EmptyReplica(b.Replicas[1]) })
	err := b.Try(a.Reshard(t.Context(), b.Masters[1], firstSlots(2), keyByKey))
	require.ErrorIs(t, err, admin.ErrDataAtRisk)
	require.ErrorContains(t, err, "after the move of slot 0, replica "+b.Replicas[1])
	require.ErrorContains(t, err, "it has 0 of 2001 keys")
	require.Equal(t, 8192+1, b.SlotCounts()[b.Masters[1]])

	_, err = b.Admin.Reshard(t.Context(), b.Masters[1], firstSlots(2), keyByKey)
	require.ErrorContains(t, err, "full sync")
}

func TestNoOperationTrustsAReplicaThatLacksData(t *testing.T) {
	t.Parallel()
	for evidence, drops := range map[string]bool{"it has 0 of 1 keys": false, "it has dropped 1 commands": true} {
		t.Run(evidence, func(t *testing.T) {
			t.Parallel()
			b := shape{Masters: 1, Replicas: 2}.Real(t)
			slices.Sort(b.Replicas) // a backup tries the first
			ctx, master, lacking, complete := t.Context(), b.Masters[0], b.Replicas[0], b.Replicas[1]
			b.Do(master, "RPUSH", "list", "a")
			early, err := b.Admin.Failover(ctx, lacking)
			require.NoError(t, err)
			b.EmptyReplica(lacking)
			if drops { // the numbers of keys are equal again
				b.Do(master, "LSET", "list", 0, "b")
				b.Do(master, "RPUSH", "list", "c")
			}
			b.AwaitHealth(func(h *admin.Health) bool {
				return testbed.Finds(h, "replica-data") && strings.Contains(h.String(), evidence)
			})

			_, failover := b.Admin.Failover(ctx, lacking)
			_, removal := b.Admin.RemoveNode(ctx, []string{complete}, keyByKey)
			for _, err := range []error{failover, early.Run(ctx, nil), removal} {
				require.ErrorIs(t, err, admin.ErrDataAtRisk)
				require.ErrorContains(t, err, evidence)
				require.ErrorContains(t, err, "run RemoveNode and AddNode")
			}
			dir := t.TempDir()
			plan, err := b.Admin.Backup(ctx, dir, admin.BackupOptions{})
			b.Apply(plan, err)
			require.Contains(t, plan.String(), evidence)
			require.Contains(t, string(readFile(t, dir+"/manifest.json")), fmt.Sprintf(`"source_id": %q`, b.ID(complete)))

			if drops {
				b.Apply(b.Admin.RemoveNode(ctx, []string{lacking}, keyByKey))
				b.Apply(b.Admin.AddNode(ctx, lacking, master))
			} else {
				require.NoError(t, b.RestartEmpty(lacking))
			}
			b.Apply(b.Admin.Failover(ctx, lacking))
			require.Equal(t, b.Do(complete, "DBSIZE"), b.Do(lacking, "DBSIZE"))
		})
	}
}

func TestRemovalWaitsForTheReplicaThatStays(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Replicas: 2}.Real(t)
	ctx, staying, leaving := t.Context(), b.Replicas[0], b.Replicas[1]
	b.Do(b.Masters[0], "SET", "k", "v")
	b.AwaitReplicas()
	b.Do(staying, "CONFIG", "SET", "masterauth", "wrong")
	b.Do(staying, "CLIENT", "KILL", "TYPE", "master")

	hasty := b.Options
	hasty.Patience = time.Second
	plan, err := b.NewAdmin(hasty).RemoveNode(ctx, []string{leaving}, keyByKey)
	require.NoError(t, err)
	require.ErrorContains(t, plan.Run(ctx, nil), "no replica that stays is in sync")
	require.EqualValues(t, 1, b.Do(leaving, "DBSIZE"))

	b.Do(staying, "CONFIG", "SET", "masterauth", testbed.Password)
	b.Apply(b.Admin.RemoveNode(ctx, []string{leaving}, keyByKey))
}

func TestTurnoverOfKeysRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	const slots = 8
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	b.Turnover(slots, time.Millisecond)
	ctx, stop := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() {
		for sleep.For(ctx, 50*time.Millisecond) == nil {
			if h, err := b.Admin.Health(ctx); err == nil {
				assert.False(t, testbed.Finds(h, "replica-data"), h.String())
			}
		}
	})
	moves := 4
	if integration.Soak() {
		moves = 200
	}
	for i := range moves {
		opts := admin.MoveOptions{Atomic: i%4 < 2}
		require.NotContains(t, checkedBy(b)(b.Admin.Reshard(ctx, b.Masters[1-i%2], firstSlots(slots), opts)), "replicas compared: 0")
	}
	plan, err := b.Admin.Backup(ctx, t.TempDir(), admin.BackupOptions{})
	b.Apply(plan, err)
	require.NotContains(t, plan.String(), "lacks data")
	b.Apply(b.Admin.Failover(ctx, b.Replicas[0]))
}

// The source still counts keys that have expired, until it looks at them.
func TestExpiredKeysAreNoLoss(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	for i, opts := range []admin.MoveOptions{atomically, keyByKey} {
		from, to := b.Masters[i], b.Masters[1-i]
		b.Do(from, "DEBUG", "SET-ACTIVE-EXPIRE", 0)
		b.Do(from, "SET", testbed.Key(0, 0), "value", "PX", 1)
		b.Do(from, "SADD", testbed.Key(0, 1), "member")
		b.Do(from, "PEXPIRE", testbed.Key(0, 1), 1)
		b.Do(from, "HSET", testbed.Key(0, 2), "field", "value")
		_, _ = b.Server(from).Do(t.Context(), from, "HPEXPIRE", testbed.Key(0, 2), 1, "FIELDS", 1, "field") // old servers lack it
		b.Apply(b.Admin.Reshard(t.Context(), to, firstSlots(1), opts))
	}
}

func TestFirstAtomicJobIsOneSlotWithKeys(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	if !b.Info(b.Masters[0]).MovesAtomically() {
		t.Skip("the server has no atomic migration")
	}
	check := b.Fill([]string{testbed.Key(3, 0), testbed.Key(5, 0), testbed.Key(5, 1), testbed.Key(7, 0), testbed.Key(7, 1), testbed.Key(7, 2)})
	plan, err := b.Admin.Reshard(t.Context(), b.Masters[1], firstSlots(10), atomically)
	require.NoError(t, err)
	require.NoError(t, afterFirstGroup(b, plan, func() {
		require.Contains(t, b.Do(b.Masters[1], "CLUSTER", "NODES"), "connected 5 8192-16383")
	}))
	check()
}

// olderAndNewer returns two servers of SLOTMESH_MATRIX with atomic migration. The older cannot read the values of the newer.
func olderAndNewer(t *testing.T) (older, newer testbed.Release) {
	integration.Require(t)
	releases := slices.DeleteFunc(testbed.Matrix(t), func(r testbed.Release) bool { return !r.MovesAtomically() || r.IsValkey() })
	for _, newer := range releases {
		if older, ok := testbed.Predecessor(releases, newer.Info); ok {
			return older, newer
		}
	}
	t.Skip("SLOTMESH_MATRIX needs two versions of Redis with atomic migration, such as 8.6 and 8.8")
	return older, newer
}

// To an Admin that takes all nodes for the same version, only the result can show that a shard cannot read the values.
func TestOlderShardGetsNoSlotsOrLosesOnlyOne(t *testing.T) {
	t.Parallel()
	older, newer := olderAndNewer(t)
	for _, role := range []string{"master", "replica"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			b := shape{Spares: 2, Server: newer.Path}.Real(t)
			ctx, from, old := t.Context(), b.Spares[0], b.StartSpare(shape{Server: older.Path})
			b.Options.Addrs = []string{from}
			b.Admin = b.NewAdmin(b.Options)
			b.Apply(b.Admin.Create(ctx, []string{from, old}, 0))
			to := old
			if role == "replica" {
				to = b.Spares[1]
				b.Apply(b.Admin.AddNode(ctx, to, old))
				b.Do(old, "SET", testbed.Key(16383, 0), "a write, so that the old master can resume without a full sync")
				plan, err := b.Admin.Failover(ctx, to)
				b.Apply(plan, err)
				require.Contains(t, plan.String(), "runs the older "+older.Server())
				b.AwaitReplicas()
			}
			for _, key := range testbed.KeysIn(10, 20) {
				b.Do(from, "HSET", key, "field", "value")
			}
			for _, opts := range []admin.MoveOptions{atomically, keyByKey} {
				_, err := b.Admin.Reshard(ctx, to, firstSlots(10), opts)
				require.ErrorContains(t, err, "cannot read the values of "+newer.Server())
			}

			a := b.Misinformed("redis_version:"+older.Info["redis_version"], "redis_version:"+newer.Info["redis_version"])
			err := b.Try(a.Reshard(ctx, to, firstSlots(10), atomically))
			t.Log(err)
			require.ErrorIs(t, err, admin.ErrDataAtRisk)
			require.Regexp(t, `slot 0,`, err.Error())
			require.Regexp(t, old+`.* has dropped \d+ commands`, err.Error())
			require.Equal(t, 8192+1, b.SlotCounts()[to])
			require.EqualValues(t, 1, b.Do(from, "EXISTS", testbed.Key(1, 0)))
		})
	}
}

func TestOperationsWorkWhileAllMastersAreFull(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Spares: 2}.Real(t)
	ctx, check, added, replica := t.Context(), b.Fill(testbed.KeysIn(2, 5)), b.Spares[0], b.Spares[1]
	for _, addr := range b.Masters {
		b.Do(addr, "CONFIG", "SET", "maxmemory", 1)
	}
	backupOf(b, func() {})
	b.Apply(b.Admin.AddNode(ctx, added, ""))
	b.Apply(b.Admin.Reshard(ctx, added, firstSlots(1), keyByKey))
	plan, err := b.Admin.Reshard(ctx, added, []slotmap.Range{{First: 1, Last: 1}}, atomically)
	require.NoError(t, err)
	require.NoError(t, afterFirstGroup(b, plan, func() {
		assert.Contains(t, b.Do(added, "PUBSUB", "CHANNELS"), "slotmesh:admin:lock")
	}))
	b.Apply(b.Admin.AddNode(ctx, replica, b.Masters[1]))
	b.Apply(b.Admin.Failover(ctx, replica))
	check()
}

func TestNodeThatCannotSaveGetsNoKeysButCanLeave(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	ctx, check, to, replica := t.Context(), b.Fill(testbed.KeysIn(2, 5)), b.Masters[1], b.Replicas[1]
	early, err := b.Admin.Reshard(ctx, to, firstSlots(1), atomically)
	require.NoError(t, err)
	b.FailSaves(to)
	require.ErrorContains(t, early.Run(ctx, nil), "stop-writes-on-bgsave-error no")
	plan, err := b.Admin.Failover(ctx, replica)
	require.NoError(t, err)
	require.Contains(t, plan.String(), "the old master can exit")
	b.Do(to, "CONFIG", "SET", "stop-writes-on-bgsave-error", "no")
	b.Apply(early, nil)

	b.FailSaves(replica)
	require.ErrorContains(t, b.Try(b.Admin.Failover(ctx, replica)), "BGSAVE")
	require.ErrorContains(t, b.Try(b.Admin.Reshard(ctx, to, firstSlots(2), admin.MoveOptions{})), replica)
	b.Apply(b.Admin.RemoveNode(ctx, []string{replica}, keyByKey))
	b.Apply(b.Admin.Reshard(ctx, to, firstSlots(2), admin.MoveOptions{}))
	check()
}
