//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// elect promotes a replica without an Admin, and waits until `old` follows it. On real servers, call AwaitVoters first.
func elect(b *bed, replica, old string, mode ...any) {
	b.Do(replica, append([]any{"CLUSTER", "FAILOVER"}, mode...)...)
	b.Await(func() error {
		if b.Info(old)["role"] == "master" {
			return errors.New("no election")
		}
		return nil
	})
}

func TestMoveNamesTheSlotsThatAFailoverOfTheSourceTakesBack(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		to, nodes := b.Masters[1], embeddedNodes(b)
		b.Fill(testbed.KeysIn(12, 2))
		a := b.Before(2, "NODE", func() {
			assert.NoError(b, nodes.Lag(to))
			elect(b, b.Replicas[0], b.Masters[0])
			time.AfterFunc(time.Second, func() { assert.NoError(b, nodes.CatchUp(to)) })
		})
		err := b.Try(a.Reshard(b.Context(), to, firstSlots(12), keyByKey))
		require.ErrorIs(b, err, admin.ErrDataAtRisk)
		require.Regexp(b, `received 4 slots \(4-7\), but a failover.* their 8 keys.* backup`, err.Error())
		b.RequireSettled()
		b.Apply(b.Admin.Reshard(b.Context(), to, firstSlots(12), keyByKey))
	})
}

func TestFailoverOfTheSourceExcusesMissingKeysOnlyIfItLostNoWrite(t *testing.T) {
	t.Parallel()
	for _, planned := range []bool{true, false} {
		b := shape{Masters: 3, Replicas: 1, Config: []string{"repl-ping-replica-period 3600"}}.Real(t)
		from, replica, keys := b.Masters[0], b.Replicas[0], testbed.KeysIn(1, 5)
		b.Fill(keys[1:])
		b.AwaitReplicas()
		b.AwaitVoters()
		plan, err := b.Before(1, "MIGRATING", func() {
			if planned {
				b.Do(from, "DEL", keys[0])
				elect(b, replica, from)
			} else {
				elect(b, replica, from, "TAKEOVER")
			}
		}).Reshard(t.Context(), b.Masters[1], firstSlots(1), keyByKey)
		require.NoError(t, err)
		if !planned {
			b.Do(replica, "CONFIG", "SET", "masterauth", "wrong")
			b.Do(replica, "CLIENT", "KILL", "TYPE", "master")
		}
		b.Do(from, "SET", keys[0], "the last write")
		if err := testbed.Finish(t.Context(), plan, nil); planned {
			require.NoError(t, err)
		} else {
			require.ErrorIs(t, err, admin.ErrDataAtRisk)
			event := "failed over while.* slot 0"
			if runsValkey(b) { // a target that does not know the replica's shard ID yet closes the slot, so the census finds the loss
				event += "|has replaced " + from + ".*"
			}
			require.Regexp(t, "("+event+"), and 4 of 5 keys are there", err.Error())
		}
	}
}

// The successor gives away the last slot of the shard, so it and the source both end as replicas of the target.
func TestDrainHidesNoFailoverOfTheSource(t *testing.T) {
	t.Parallel()
	for _, planned := range []bool{true, false} {
		b := shape{Masters: 2, Spares: 2, Config: []string{"repl-ping-replica-period 3600"}}.Real(t)
		ctx, from, replica, to, keys := t.Context(), b.Spares[0], b.Spares[1], b.Masters[0], testbed.KeysIn(1, 5)
		b.Apply(b.Admin.AddNode(ctx, from, ""))
		b.Apply(b.Admin.Reshard(ctx, from, firstSlots(1), keyByKey))
		b.Apply(b.Admin.AddNode(ctx, replica, from))
		b.Fill(keys[1:])
		b.AwaitReplicas()
		b.AwaitVoters()
		plan, err := b.Before(1, "MIGRATING", func() {
			if planned {
				b.Do(from, "DEL", keys[0], keys[1], keys[2])
				elect(b, replica, from)
			} else {
				elect(b, replica, from, "TAKEOVER")
			}
		}).Reshard(ctx, to, firstSlots(1), keyByKey)
		require.NoError(t, err)
		if !planned {
			b.Do(replica, "CONFIG", "SET", "masterauth", "wrong")
			b.Do(replica, "CLIENT", "KILL", "TYPE", "master")
		}
		b.Do(from, "SET", keys[0], "the last write")
		if err := testbed.Finish(ctx, plan, nil); planned {
			require.NoError(t, err)
		} else {
			require.ErrorIs(t, err, admin.ErrDataAtRisk)
			require.ErrorContains(t, err, "4 of 5 keys are there")
		}
	}
}

// A source that gives away its last slot becomes a replica of the target. A deleted key is no loss while it loads.
func TestDrainedSourceThatLoadsHasNotFailedOver(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Spares: 1, Config: []string{
		"repl-diskless-sync yes", "repl-diskless-sync-delay 3600", "rdbcompression no",
		"key-load-delay 50000", "loading-process-events-interval-bytes 1024",
	}}.Real(t)
	ctx, from, to, keys := t.Context(), b.Spares[0], b.Masters[0], testbed.KeysIn(1, 5)
	b.Apply(b.Admin.AddNode(ctx, from, ""))
	b.Apply(b.Admin.Reshard(ctx, from, firstSlots(1), keyByKey))
	b.Fill(keys)
	for i := range 60 {
		b.Do(to, "SET", testbed.Key(1, i), strings.Repeat("v", 1024))
	}
	var handedOver, loaded atomic.Bool
	a := b.Watched(func(request []byte) {
		switch {
		case occurrences(request, "MIGRATING") > 0:
			b.Do(from, "DEL", keys[0])
		case bytes.Contains(request, []byte("\nNODE\r")):
			handedOver.Store(true)
		case occurrences(request, "COUNTKEYSINSLOT") > 0 && handedOver.Load() && !loaded.Swap(true):
			b.Do(to, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
			b.Await(func() error {
				if info := b.Info(from); info["loading"] != "1" && !info.Synced() {
					return errors.New("the source does not load")
				}
				return nil
			})
		}
	})
	b.Apply(a.Reshard(ctx, to, firstSlots(1), keyByKey))
	require.True(t, loaded.Load())
	b.RequireKeys(keys[1:])
}

func TestFailoverWaitsForAnotherPlanThatMovesSlotsOfItsMaster(t *testing.T) {
	t.Parallel()
	for _, patience := range []time.Duration{time.Minute, 3 * time.Second} {
		shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
			check := b.Fill(testbed.KeysIn(200, 1))
			slow := b.Watched(func(request []byte) {
				if bytes.Contains(request, []byte("MIGRATING")) {
					time.Sleep(400 * time.Millisecond)
				}
			})
			var move sync.WaitGroup
			move.Go(func() { assert.NoError(b, b.Try(slow.Reshard(b.Context(), b.Masters[1], firstSlots(200), keyByKey))) })
			time.Sleep(time.Second)
			b.Options.Patience = patience
			notes, err := failoverNotes(b.Context(), b)
			move.Wait()
			require.Contains(b, notes, "slots are moving at "+b.Masters[0])
			require.NotContains(b, notes, "warning")
			if patience == time.Minute {
				require.NoError(b, err)
			} else {
				require.ErrorIs(b, err, admin.ErrBusy)
			}
			check()
		})
	}
}

// failoverNotes promotes the first replica, and returns the notes of that plan.
func failoverNotes(ctx context.Context, b *bed) (notes string, err error) {
	plan, err := b.NewAdmin(b.Options).Failover(ctx, b.Replicas[0])
	require.NoError(b, err)
	err = testbed.Finish(ctx, plan, func(p admin.Progress) { notes += p.Note })
	return notes, err
}

func TestFailoverRefusesAMoveThatHasNoSlotOpen(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		start := time.Now() // in virtual time
		var tool sync.WaitGroup
		defer tool.Wait()
		tool.Go(func() {
			for ; time.Since(start) < time.Minute; time.Sleep(700 * time.Millisecond) {
				b.Do(b.Masters[0], "MIGRATE", "127.0.0.1", 1, "", 0, 1, "KEYS", testbed.Key(0, 0)) // without that key, it connects nowhere
			}
		})
		notes, err := failoverNotes(b.Context(), b)
		require.Contains(b, notes, "waiting up to")
		require.ErrorContains(b, err, `Accept "moving-slots"`)
		require.Equal(b, "slave", b.Info(b.Replicas[0])["role"])
	})
}

func TestFailoverRefusesAnOpenSlotIfAnotherToolKeepsMoving(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		deadline, wait time.Duration
		receives       bool
	}{
		"source":   {time.Hour, time.Minute, false},
		"target":   {time.Hour, time.Minute, true},
		"deadline": {20 * time.Second, 10 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
				slot, from, to := 0, b.Masters[0], b.Masters[1]
				if c.receives {
					slot, from, to = 8000, to, from
				}
				var keys []string
				for i := range 200 {
					keys = append(keys, testbed.Key(slot, i))
				}
				b.Fill(keys)
				b.Open(slot, from, to)
				ctx, cancel := context.WithTimeout(b.Context(), c.deadline)
				defer cancel()
				start := time.Now() // in virtual time
				var tool sync.WaitGroup
				defer tool.Wait()
				tool.Go(func() {
					for i := 0; sleep.For(ctx, 700*time.Millisecond) == nil && time.Since(start) < c.wait; i++ {
						b.Migrate(from, to, keys[i])
					}
				})
				notes, err := failoverNotes(ctx, b)
				require.ErrorContains(b, err, "are moving")
				require.Contains(b, notes, "waiting up to")
				require.WithinDuration(b, start.Add(c.wait), time.Now(), 2*time.Second)
			})
		})
	}
}

func TestFailoverStopsWaitingForTheMoveOfAMasterThatDies(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		from, to, key := b.Masters[0], b.Masters[1], testbed.Key(0, 0)
		b.Fill([]string{key})
		b.Open(0, from, to)
		var tool sync.WaitGroup
		defer tool.Wait()
		tool.Go(func() {
			time.Sleep(500 * time.Millisecond) // in virtual time
			b.Migrate(from, to, key)
			time.Sleep(time.Second)
			b.Kill(from)
		})
		notes, _ := failoverNotes(b.Context(), b)
		require.Contains(b, notes, "waiting up to")
		require.NotContains(b, notes, "still moving")
	})
}

func TestFailoverWaitsForAnAtomicMigrationAndNeverInterruptsIt(t *testing.T) {
	realcluster.RequireAtomicMigration(t)
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	from, to := b.Masters[0], b.Masters[1]
	b.Fill(testbed.KeysIn(1, 600))
	b.AwaitReplicas()
	b.Do(from, "CONFIG", "SET", "rdb-key-save-delay", 500000)
	if runsValkey(b) {
		b.Do(from, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", b.ID(to))
		defer b.Do(from, "CLUSTER", "CANCELSLOTMIGRATIONS") // ends the snapshot's process, which would outlive its server
	} else {
		b.Do(to, "CLUSTER", "MIGRATION", "IMPORT", 0, 0)
		defer b.Do(from, "CLUSTER", "MIGRATION", "CANCEL", "ALL")
	}
	b.Options.Patience = 5 * time.Second
	notes, err := failoverNotes(t.Context(), b)
	require.Contains(t, notes, "waiting up to 5s")
	require.ErrorContains(t, err, "are moving")
}

func TestFailoverDoesNotWaitForASlotThatWasLeftOpen(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Open(0, b.Masters[0], b.Masters[1])
		notes, err := failoverNotes(b.Context(), b)
		require.ErrorContains(b, err, "run Fix first")
		require.Empty(b, notes)
	})
}

func TestHungReplicaOfValkeyIsNotBlamedOnASetting(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	hung := b.Replicas[0]
	b.Options.Timeout, b.Options.Patience = 4*time.Second, time.Nanosecond
	a := b.Before(1, "IMPORTING", func() { assert.NoError(t, b.Server(hung).Pause(hung)) })
	err := b.Try(a.Reshard(t.Context(), b.Masters[1], firstSlots(1), keyByKey))
	require.ErrorContains(t, err, "a replica of this node hangs")
	require.NotContains(t, err.Error(), "min-replicas-to-write")
}
