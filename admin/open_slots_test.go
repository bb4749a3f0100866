//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strconv"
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

var migratingSlot, importingSlot = regexp.MustCompile(`\[(\d+)->-`), regexp.MustCompile(`\[(\d+)-<-`)

// openAt returns the slots that a node has marked as migrating.
func openAt(b *bed, addr string) []string { return marked(b, addr, migratingSlot) }

func marked(b *bed, addr string, mark *regexp.Regexp) (slots []string) {
	for _, match := range mark.FindAllStringSubmatch(b.Do(addr, "CLUSTER", "NODES").(string), -1) {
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
		for slot, count := range []int{1, 0, 1, 1, 0, 1, 1, 300, 100, 100, 100, 0, 0, 0, 0} {
			for i := range count {
				keys = append(keys, testbed.Key(slot, i))
			}
		}
		check := b.Fill(keys)
		var together [][]string
		var measured atomic.Int64
		a := b.Watched(func(request []byte) {
			if occurrences(request, "NODE") > 0 {
				together = append(together, marked(b, b.Masters[1], importingSlot))
			}
			if n := occurrences(request, "USAGE"); n > 0 {
				measured.Add(int64(n))
				for _, open := range openAt(b, b.Masters[0]) {
					slot, _ := strconv.Atoi(open)
					assert.NotContains(b, string(request), "{"+hashtag.ForSlot(uint16(slot))+"}", "keys are measured in an open slot")
				}
			}
		})
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(15), keyByKey))
		require.Equal(b, "[[0 2 3 5] [6] [7] [8 9] [10] [1 4 11 12 13 14]]", fmt.Sprint(together))
		require.Len(b, keys, int(measured.Load()))
		check()
	})
}

func TestRestartOfTheTargetInsideAGroupOpensNoFurtherSlot(t *testing.T) {
	// The third part is measured while the second moves, and it opens in the request that has the first STABLE.
	for request, nth := range map[string]int64{"USAGE": 3, "MIGRATING": 2, "NODE": 2, "STABLE": 1} {
		t.Run(request, func(t *testing.T) {
			shape{Masters: 2}.Embedded(t, func(b *bed) {
				b.Fill(testbed.KeysIn(40, 1))
				to := b.Masters[1]
				require.NoError(b, embeddedNodes(b).Latency(to, time.Millisecond)) // the source hears of each handover in time
				a := b.Before(nth, request, func() { assert.NoError(b, b.Server(to).Restart(b.Context(), to)) })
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
		plan, err := a.Reshard(b.Context(), b.Masters[1], firstSlots(8), keyByKey)
		require.NoError(b, err)
		err = plan.Run(b.Context(), func(p admin.Progress) { assert.Empty(b, p.Note, "a note of slots that were open") })
		require.ErrorIs(b, err, admin.ErrMayBeBack)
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

// batchesOfADelayedMove moves a slot of 1,000 keys, and returns the number of requests with MIGRATE. Each is late by delay(n),
// where n counts them. It needs the fake time of an embedded cluster.
func batchesOfADelayedMove(b *bed, delay func(n int) time.Duration) (batches int) {
	b.Fill(testbed.KeysIn(1, 1000))
	a := b.Watched(func(request []byte) {
		if occurrences(request, "MIGRATE") > 0 {
			batches++
			time.Sleep(delay(batches))
		}
	})
	b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
	return batches
}

func TestBatchesGrowIfOnlyTheTargetIsDistant(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		batches := batchesOfADelayedMove(b, func(n int) time.Duration {
			jitter := time.Duration(n%5) * time.Millisecond
			return 20*time.Millisecond + jitter // no other command travels from the source to the target
		})
		require.Less(b, batches, 35)
	})
}

func TestJitterBetweenOperatorAndSourceShrinksNoBatch(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		batches := batchesOfADelayedMove(b, func(n int) time.Duration { return time.Duration(n) * 2 * time.Millisecond })
		require.Less(b, batches, 10)
	})
}

func TestHandoverSharesItsRequestsWithTheNextSlots(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		const parts = 10
		check := b.Fill(testbed.KeysIn(4*parts, 1))
		for _, addr := range b.Masters {
			require.NoError(b, embeddedNodes(b).Latency(addr, time.Millisecond))
		}
		var requests atomic.Int64
		a := b.Watched(func(request []byte) { requests.Add(int64(min(1, occurrences(request, "SETSLOT")))) })
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(4*parts), keyByKey))
		require.EqualValues(b, 2*parts+2, requests.Load())
		b.RequireSettled()
		check()
	})
}

func TestRefusalOfTheNextSlotLeavesNoSlotOpen(t *testing.T) {
	for _, want := range []error{admin.ErrKeyTooLarge, admin.ErrNoMemory} {
		shape{Masters: 2}.Embedded(t, func(b *bed) {
			to, opts := b.Masters[1], keyByKey
			b.Fill(testbed.KeysIn(12, 1))
			b.Do(b.Masters[0], "SET", testbed.Key(8, 0), noise(500_000))
			if want == admin.ErrKeyTooLarge {
				opts.MaxKeyBytes = 1000
			} else {
				b.Do(to, "CONFIG", "SET", "maxmemory", (b.Info(to).Int("used_memory")+200_000)*10/9)
			}
			require.ErrorIs(b, b.Try(b.Admin.Reshard(b.Context(), to, firstSlots(12), opts)), want)
			require.Equal(b, 8192+8, b.SlotCounts()[to])
			b.RequireSettled()
		})
	}
}

func TestNoFurtherSlotChangesItsOwnerUntilTheSourceHasHeardOfTheLastOnes(t *testing.T) {
	shape{Masters: 3, Replicas: 1, NodeTimeout: time.Minute}.Embedded(t, func(b *bed) {
		from, nodes := b.Masters[0], embeddedNodes(b)
		check := b.Fill(testbed.KeysIn(20, 1))
		var handovers atomic.Int64
		a := b.Watched(func(request []byte) {
			if occurrences(request, "NODE") > 0 && handovers.Add(1) == 1 {
				assert.NoError(b, nodes.Lag(from))
				time.AfterFunc(time.Second, func() {
					assert.EqualValues(b, 1, handovers.Load())
					assert.NoError(b, nodes.CatchUp(from))
				})
			}
		})
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(20), keyByKey))
		b.RequireSettled()
		check()
	})
}

func TestPreviewOfAKeyThatGrowsIsNotTrustedForLong(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(5, 1))
		a := b.Before(1, "MIGRATING", func() {
			time.Sleep(2 * time.Second)
			b.Do(b.Masters[0], "SET", testbed.Key(4, 0), noise(2000))
		})
		require.ErrorIs(b, b.Try(a.Reshard(b.Context(), b.Masters[1], firstSlots(5), admin.MoveOptions{KeyByKey: true, MaxKeyBytes: 1000})), admin.ErrKeyTooLarge)
		b.RequireSettled()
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
