package stateful_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// An updateLedger has the outcome of each update. An update appends its own ID to the value of a key.
type updateLedger struct {
	mu       sync.Mutex
	outcomes map[string]slotmesh.Outcome // by ID
	counts   map[slotmesh.Outcome]int
}

func (l *updateLedger) update(ctx context.Context, client *slotmesh.Client, key, id string) {
	_, err := slotmesh.Update(ctx, client, batch.StringCodec{}, key, 0, func(old string, _ bool) (string, error) {
		return old + " " + id, nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[id] = slotmesh.OutcomeOf(err)
	l.counts[l.outcomes[id]]++
}

func (l *updateLedger) count(outcome slotmesh.Outcome) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[outcome]
}

// check compares the ledger with the IDs in the values.
func (l *updateLedger) check(t *testing.T, stored []string) {
	applied := make(map[string]bool)
	for _, id := range stored {
		require.False(t, applied[id], "update %s was applied twice", id)
		applied[id] = true
	}
	for id, outcome := range l.outcomes {
		if outcome != slotmesh.Unknown {
			require.Equal(t, outcome == slotmesh.Done, applied[id], "whether update %s with the outcome %q was applied", id, outcome)
		}
	}
}

// Three clients compete for four keys, while replies get lost, slots move and masters change.
func TestNoUpdateIsLostOrAppliedTwice(t *testing.T) {
	harness.Config{Replicas: 1, Tap: true}.Run(t, func(c *harness.Cluster) {
		c.Discard()
		t, ctx := c.T, c.Within(3*harness.Timeout) // on a busy machine, each election may fail at first
		slots := []uint16{harness.SlotOn(0), harness.SlotOn(1)}
		keys := []string{harness.KeyOn(0, "a"), harness.KeyOn(0, "b"), harness.KeyOn(1, "a"), harness.KeyOn(1, "b")}
		l := &updateLedger{outcomes: make(map[string]slotmesh.Outcome), counts: make(map[slotmesh.Outcome]int)}
		var allowed atomic.Int64 // limits the updates in each step, because the values grow with each of them
		going, stop := context.WithCancel(ctx)
		defer stop()
		for i, from := range []slotmesh.ReadFrom{slotmesh.ReadMaster, slotmesh.PreferReplica, slotmesh.ReadRandom} {
			client := c.Connect(func(o *slotmesh.Options) { o.ReadFrom, o.Cache = from, &slotmesh.CacheOptions{} })
			for j := range 2 * len(keys) {
				c.Callers.Go(func() {
					for n := 0; going.Err() == nil; n++ {
						if allowed.Add(-1) >= 0 {
							l.update(slotmesh.Idempotent(ctx), client, keys[j%len(keys)], fmt.Sprintf("%d.%d.%d", i, j, n))
						}
						time.Sleep(20 * time.Millisecond)
					}
				})
			}
		}
		goOn := func() {
			allowed.Store(400)
			// A cut can miss: it may hit a connection to a dead master, on which nothing is sent.
			for unknown := l.count(slotmesh.Unknown); l.count(slotmesh.Unknown) == unknown; {
				c.Network.CutBeforeReply("sha1hex")
				enough := l.count(slotmesh.Done) + 30
				c.Eventually("updates go on", func() bool { return l.count(slotmesh.Done) >= enough })
			}
		}

		goOn()
		for shard, slot := range slots {
			require.NoError(t, c.Promote(ctx, c.Addrs()[3+shard]))
			require.NoError(t, c.WaitReady())
			goOn()
			require.NoError(t, c.BeginMigration(ctx, slot, c.Masters()[2]))
			_, err := c.MoveKeys(ctx, slot, 1)
			require.NoError(t, err)
			goOn()
			require.NoError(t, c.FinishMigration(ctx, slot))
			require.NoError(t, c.WaitReady())
			goOn()
		}
		if c.Faults != nil { // a real master that dies may take acknowledged writes with it
			_, err := c.Faults.ReplaceMaster(ctx, c.Masters()[2])
			require.NoError(t, err)
			goOn()
		}
		stop()
		c.Callers.Wait()

		var stored []string
		for _, key := range keys {
			stored = append(stored, strings.Fields(c.Value(key))...)
		}
		t.Logf("outcomes: %v", l.counts)
		l.check(t, stored)
	})
}
