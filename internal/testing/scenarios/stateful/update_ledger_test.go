//go:build integration

package stateful_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

// appendID makes an update that appends its own ID to the value of a key.
func appendID(ctx context.Context, client *slotmesh.Client, l *workload.Ledger, key string) {
	id, end := l.Begin("")
	_, err := slotmesh.Update(ctx, client, batch.StringCodec{}, key, 0, func(old string, _ bool) (string, error) {
		return old + " " + id, nil
	})
	end(err)
}

// Three clients compete for four keys, while replies get lost, slots move and masters change.
func TestNoUpdateIsLostOrAppliedTwice(t *testing.T) {
	harness.Config{Replicas: 1, Tap: true}.Run(t, func(c *harness.Cluster) {
		c.Discard()
		t, ctx := c.T, c.Within(3*harness.Timeout) // on a busy machine, each election may fail at first
		slots := []uint16{harness.SlotOn(0), harness.SlotOn(1)}
		keys := []string{harness.KeyOn(0, "a"), harness.KeyOn(0, "b"), harness.KeyOn(1, "a"), harness.KeyOn(1, "b")}
		l := new(workload.Ledger)
		var allowed atomic.Int64 // limits the updates in each step, because the values grow with each of them
		going, stop := context.WithCancel(ctx)
		defer stop()
		for _, from := range []slotmesh.ReadFrom{slotmesh.ReadMaster, slotmesh.PreferReplica, slotmesh.ReadRandom} {
			client := c.Connect(func(o *slotmesh.Options) { o.ReadFrom, o.Cache = from, &slotmesh.CacheOptions{} })
			for j := range 2 * len(keys) {
				c.Callers.Go(func() {
					for going.Err() == nil {
						if allowed.Add(-1) >= 0 {
							appendID(slotmesh.Idempotent(ctx), client, l, keys[j%len(keys)])
						}
						time.Sleep(20 * time.Millisecond)
					}
				})
			}
		}
		goOn := func() {
			allowed.Store(400)
			// A cut can miss: it may hit a connection to a dead master, on which nothing is sent.
			for unknown := l.Count(slotmesh.Unknown); l.Count(slotmesh.Unknown) == unknown; {
				c.Network.CutBeforeReply("evalsha")
				enough := l.Count(slotmesh.Done) + 30
				c.Eventually("updates go on", func() bool { return l.Count(slotmesh.Done) >= enough })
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
		require.NoError(t, l.Check(stored))
	})
}
