package admin_test

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

var migratingSlot = regexp.MustCompile(`\[(\d+)->-`)

// openAt returns the slots that a node has marked as migrating.
func openAt(b *bed, addr string) (slots []string) {
	for _, match := range migratingSlot.FindAllStringSubmatch(b.Do(addr, "CLUSTER", "NODES").(string), -1) {
		slots = append(slots, match[1])
	}
	return slots
}

func embeddedNodes(b *bed) *clustertest.Cluster { return b.Server(b.Masters[0]).(*clustertest.Cluster) }

func occurrences(request []byte, argument string) int {
	return bytes.Count(request, []byte("\n"+argument+"\r"))
}

func TestFewSlotsWithKeysAreOpenAtOnce(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		var keys []string
		for slot, count := range []int{1, 0, 1, 1, 0, 1, 1, 150, 50, 50, 50, 0, 0, 0, 0} {
			for i := range count {
				keys = append(keys, testbed.Key(slot, i))
			}
		}
		check := b.Fill(keys)
		var together [][]string
		var measured int
		a := b.Watched(func(request []byte) {
			if occurrences(request, "NODE") > 0 {
				together = append(together, openAt(b, b.Masters[0]))
			}
			if n := occurrences(request, "USAGE"); n > 0 {
				measured += n
				assert.Empty(b, openAt(b, b.Masters[0]), "open slots while keys are measured")
			}
		})
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(15), keyByKey))
		require.Equal(b, "[[0 2 3 5] [6] [7] [8 9] [10] [1 4 11 12 13 14]]", fmt.Sprint(together))
		require.Len(b, keys, measured)
		check()
	})
}

func TestRestartOfTheTargetInsideAGroupOpensNoFurtherSlot(t *testing.T) {
	for _, request := range []string{"USAGE", "MIGRATING", "NODE", "STABLE"} {
		t.Run(request, func(t *testing.T) {
			shape{Masters: 2}.Embedded(t, func(b *bed) {
				b.Fill(testbed.KeysIn(40, 1))
				to := b.Masters[1]
				a := b.Before(2, request, func() { assert.NoError(b, b.Server(to).Restart(b.Context(), to)) })
				require.ErrorContains(b, b.Try(a.Reshard(b.Context(), to, firstSlots(40), keyByKey)), "restarted while it received")
				require.LessOrEqual(b, b.SlotCounts()[to], 8192+12)
				b.RequireSettled()
			})
		})
	}
}

func TestSlotsReopenBeforeASurveyHasWaitedForAHangingSource(t *testing.T) {
	shape{Masters: 3, Replicas: 1, NodeTimeout: 15 * time.Second}.Embedded(t, func(b *bed) {
		check, successor := b.Fill(testbed.KeysIn(1, 100)), b.Replicas[0]
		var watcher sync.WaitGroup
		defer watcher.Wait()
		a := b.Before(4, "MIGRATE", func() {
			b.AwaitReplicas()
			assert.NoError(b, embeddedNodes(b).Pause(b.Masters[0]))
			watcher.Go(func() {
				for b.Info(successor)["role"] != "master" {
					time.Sleep(100 * time.Millisecond)
				}
				time.Sleep(500 * time.Millisecond) // virtual time
				assert.Equal(b, []string{"0"}, openAt(b, successor))
			})
		})
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		check()
	})
}

// The source fails over while the move waits for a third master. The diagnosis cannot run without that one.
func TestSlotsReopenWhileTheMoveCannotContinue(t *testing.T) {
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Hour}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 100))
		b.Options.Patience = 10 * time.Second
		a := b.Before(4, "MIGRATE", func() {
			b.Kill(b.Masters[2])
			b.Do(b.Masters[0], "CLIENT", "KILL", "TYPE", "normal")
			time.AfterFunc(time.Second, func() { b.Do(b.Replicas[0], "CLUSTER", "FAILOVER") })
		})
		require.ErrorContains(b, b.Try(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)), "deleted keys may be back")
		require.Equal(b, []string{"0"}, openAt(b, b.Replicas[0]))
	})
}

func TestNoSlotOpensAtASourceThatWasReplacedDuringAHandover(t *testing.T) {
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		check := b.Fill(testbed.KeysIn(8, 1))
		a := b.Before(1, "NODE", func() { assert.NoError(b, embeddedNodes(b).Promote(b.Context(), b.Replicas[0])) })
		require.Empty(b, b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(8), keyByKey)), "notes of slots that were open")
		check()
	})
}

func TestRepairOfOpenSlotsDoesNotWaitForAnotherTransfer(t *testing.T) {
	shape{Masters: 4}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 1))
		for _, addr := range b.Masters {
			require.NoError(b, embeddedNodes(b).Latency(addr, time.Millisecond))
		}
		var done, failedAt, batches atomic.Int64
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		a := b.Watched(func(request []byte) {
			if occurrences(request, "MIGRATE") == 0 {
				return
			}
			switch batches.Add(1) {
			case 2: // the first is the probe
				failedAt.Store(done.Load())
				b.Do(b.Masters[0], "CLIENT", "KILL", "TYPE", "normal")
			case 3:
				cancel()
			}
		})
		plan, err := a.Rebalance(ctx, admin.RebalanceOptions{MoveOptions: keyByKey, Weights: map[string]float64{b.Masters[0]: 0, b.Masters[2]: 0}})
		require.NoError(b, err)
		require.ErrorIs(b, plan.Run(ctx, func(p admin.Progress) { done.Store(p.Done) }), context.Canceled)
		require.Less(b, done.Load()-failedAt.Load(), int64(1000), "slots that moved before the repair")
	})
}

func TestLastLineWarnsIfDeletedKeysMayBeBack(t *testing.T) {
	promote := func(b *bed) func() {
		return func() { assert.NoError(b, embeddedNodes(b).Promote(b.Context(), b.Replicas[0])) }
	}
	for name, prepare := range map[string]func(*bed) *admin.Admin{
		"failover between batches": func(b *bed) *admin.Admin { return b.Before(3, "MIGRATE", promote(b)) },
		"failover at the handover": func(b *bed) *admin.Admin { return b.Before(1, "NODE", promote(b)) },
		"timeout of MIGRATE": func(b *bed) *admin.Admin {
			return b.Before(2, "MIGRATE", func() {
				assert.NoError(b, embeddedNodes(b).Pause(b.Masters[1]))
				time.AfterFunc(6*time.Second, func() {
					b.Do(b.Masters[0], "FLUSHALL")
					assert.NoError(b, embeddedNodes(b).Resume(b.Masters[1]))
				})
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 3, Replicas: 1, NodeTimeout: time.Minute}.Embedded(t, func(b *bed) {
				b.Fill(testbed.KeysIn(1, 30))
				plan, err := prepare(b).Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)
				require.NoError(b, err)
				var last string
				require.ErrorIs(b, plan.Run(b.Context(), func(p admin.Progress) { last += p.Checked }), admin.ErrMayBeBack)
				require.Regexp(b, "^warning: deleted keys may be back", last)
				require.NotContains(b, last, "checked")
			})
		})
	}
}

func TestResumedMoveSaysWhatItCannotKnow(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 2))
		b.Open(0, b.Masters[0], b.Masters[1], testbed.Key(0, 0))
		last := checkedBy(b)(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		require.Regexp(b, "^checked .*not checked: .*the last MIGRATE", last)
	})
}

func TestPlanWarnsOfASlotThatWillBeOpenForSeconds(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		keys := testbed.KeysIn(3, 1)
		for i := range 20000 {
			keys = append(keys, testbed.Key(1, i))
		}
		b.Fill(keys)
		plan, err := b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(3), admin.MoveOptions{})
		require.NoError(b, err)
		require.Regexp(b, `^slot 1 .*20000 keys.* hash tag "`+hashtag.ForSlot(1)+`".*quiet hour.*deadlines.* -atomic.*can lose`,
			admin.ForOperators(strings.Join(plan.Warnings, "\n")))

		plan, err = b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), admin.MoveOptions{})
		require.NoError(b, err)
		require.Empty(b, plan.Warnings)
	})
}

func TestPlanWarnsOfASlotWithFewButLargeKeys(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	for _, key := range testbed.KeysIn(1, 100) {
		b.Do(b.Masters[0], "SETRANGE", key, 600<<10, "x")
	}
	plan, err := b.Admin.Reshard(t.Context(), b.Masters[1], firstSlots(2), keyByKey)
	require.NoError(t, err)
	require.Contains(t, plan.String(), "warning: slot 0 can be open for seconds")
}

func TestBatchesGrowIfOnlyTheTargetIsDistant(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 1000))
		var batches int
		a := b.Watched(func(request []byte) {
			if occurrences(request, "MIGRATE") > 0 {
				batches++
				jitter := time.Duration(batches%5) * time.Millisecond
				time.Sleep(20*time.Millisecond + jitter) // no other command travels from the source to the target
			}
		})
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		require.Less(b, batches, 35)
	})
}

func TestHeavy_MoveOutlastsTheFullSyncOfAReplicaOfTheSource(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Masters: 2, Spares: 1, Config: []string{"key-load-delay 5000", "loading-process-events-interval-bytes 1024"}}.Real(t)
	check, replica := b.Fill(testbed.KeysIn(100, 20)), b.Spares[0]
	b.Apply(b.Admin.AddNode(t.Context(), replica, ""))
	b.Do(replica, "CLUSTER", "REPLICATE", b.ID(b.Masters[0]))
	b.AwaitHealth(func(*admin.Health) bool { return b.Info(replica)["loading"] == "1" })
	b.Options.Patience = 3 * time.Second
	b.Apply(b.NewAdmin(b.Options).Reshard(t.Context(), b.Masters[1], firstSlots(2), keyByKey))
	check()
}
