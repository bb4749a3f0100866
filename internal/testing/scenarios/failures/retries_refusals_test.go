//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// temporary lists the error replies that mean "try again later". A reply maps to true if an outdated slot
// map can cause it.
var temporary = map[string]bool{
	harness.TryAgain:                   false,
	"CLUSTERDOWN Hash slot not served": true,
	harness.ClusterDown:                true,
	harness.Loading:                    false,
	harness.MasterDown:                 true,
	"READONLY You can't write against a read only replica.": true,
	harness.Busy:       false,
	harness.MaxClients: false,
}

func TestTemporaryRefusalsCostNoError(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for text := range temporary {
			key := harness.KeyOn(0, text)
			c.AnswerErrors(clustertest.Selector{Command: "incr"}, text, text, text)
			start := time.Now()
			require.EqualValues(c.T, 1, c.Client.Incr(c.Context(), key).Val(), text)
			require.Len(c.T, c.Events.TakeRetries(), 3, text)
			require.Equal(c.T, "1", c.Value(key))
			took := time.Since(start)
			require.LessOrEqual(c.T, took, 56*time.Millisecond, "pauses of 8, 16 and 32 ms at most: %s", text)
			require.GreaterOrEqual(c.T, took, 28*time.Millisecond, "half of that at least: %s", text)
		}
	})
}

func TestPausesBetweenRetriesAreBoundedAndJittered(t *testing.T) {
	harness.Config{Client: func(o *slotmesh.Options) { o.Retry.MaxRetries = 16 }}.Embedded(t, func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Command: "incr"}, harness.Loading)
		start := time.Now()
		took := make(map[time.Duration]bool)
		var mu sync.Mutex
		var callers sync.WaitGroup
		for i := range 20 {
			callers.Go(func() {
				err := c.Client.Incr(c.T.Context(), harness.KeyOn(0, fmt.Sprint(i))).Err()
				if err == nil || err.Error() != harness.Loading || !slotmesh.SafeToRetry(err) {
					c.T.Errorf("want the error of the server, which is safe to retry: %v", err)
				}
				mu.Lock()
				defer mu.Unlock()
				took[time.Since(start)] = true
			})
		}
		callers.Wait()
		require.Less(c.T, time.Since(start), 6*time.Second)
		require.Greater(c.T, len(took), 10, "the callers do not retry at the same times")
		require.Len(c.T, c.Requests("incr "), 20*17, "one attempt and 16 retries")
	})
}

func TestRefusalRefreshesTheMapOnlyIfItMayBeWrong(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for text, doubtful := range temporary {
			time.Sleep(time.Minute) // let the rate limit for refreshes expire, so that it cannot delay the next refresh
			before := c.Client.Stats().Refreshes
			c.AnswerErrors(clustertest.Selector{Command: "incr"}, text)
			require.NoError(c.T, c.Client.Incr(c.Context(), harness.KeyOn(0, "n")).Err())
			time.Sleep(time.Minute)
			require.Equal(c.T, doubtful, c.Client.Stats().Refreshes > before, text)
		}
	})
}

func TestCommandWaitsForASlotWithoutOwner(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		home, _, _ := c.OwnerAndOthers(slot)
		for _, addr := range c.Masters() {
			c.MustDo(addr, "cluster", "delslots", slot)
		}
		incremented := make(chan int64, 1)
		go func() { incremented <- c.Client.Incr(c.Context(), harness.KeyIn(slot, "n")).Val() }()
		var met []routing.Fault
		c.Eventually("it waits", func() bool {
			for _, r := range c.Events.TakeRetries() {
				met = append(met, r.Fault)
			}
			return len(met) > 0
		})
		require.Equal(c.T, routing.FaultClusterDown, met[0])
		c.MustDo(home, "cluster", "addslots", slot)
		require.EqualValues(c.T, 1, <-incremented)
		id := c.MustDo(home, "cluster", "myid")
		for _, addr := range c.Masters() {
			if addr != home {
				c.MustDo(addr, "cluster", "setslot", slot, "node", id)
			}
		}
	})
}

func TestCommandWaitsForABusyScript(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		addr, _, _ := c.OwnerAndOthers(slot)
		c.MustDo(addr, "config", "set", "lua-time-limit", 1)
		c.T.Cleanup(func() { _, _ = c.Do(context.Background(), addr, "config", "set", "lua-time-limit", 5000) })
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyIn(slot, "n"), 1, 0).Err())
		ended := make(chan error, 1)
		go func() {
			_, err := c.Do(ctx, addr, "eval", "while true do end", 0)
			ended <- err
		}()
		c.Eventually("the node is busy", func() bool {
			_, err := c.Do(ctx, addr, "get", harness.KeyIn(slot, "n"))
			return err != nil && strings.HasPrefix(err.Error(), "BUSY")
		})
		incremented := make(chan int64, 1)
		go func() { incremented <- c.Client.Incr(ctx, harness.KeyIn(slot, "n")).Val() }()
		c.Eventually("it waits", func() bool {
			met := c.Events.TakeRetries()
			return len(met) > 0 && met[0].Fault == routing.FaultBusy
		})
		c.MustDo(addr, "script", "kill")
		require.EqualValues(c.T, 2, <-incremented)
		require.Error(c.T, <-ended)
	})
}

// While a slot migrates, its keys may be spread over two nodes. The test checks two kinds of commands:
//   - A read with keys in several slots succeeds, because the client splits it into one read per key.
//   - A command with all keys in one slot must stay atomic and cannot be split. It waits until the migration ends.
func TestSplitReadsGoOnWhereNativeCommandsWait(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		apart, elsewhere := []string{harness.KeyIn(slot, "a"), harness.KeyIn(slot, "b")}, harness.KeyOn(1, "c")
		require.NoError(c.T, c.Client.MSet(ctx, apart[0], "a", apart[1], "b", elsewhere, "c").Err())
		c.OpenSlot(slot, 1)
		require.Equal(c.T, []any{"a", "b", "c"}, c.Client.MGet(ctx, apart[0], apart[1], elsewhere).Val())
		require.Empty(c.T, c.Events.TakeRetries(), "it was split and did not wait")
		require.EqualValues(c.T, 1, c.Client.Stats().Splits)
		require.Len(c.T, c.Events.TakeRedirects(), 1, "for the key that has moved")

		native := make(chan []any, 1)
		go func() { native <- c.Client.MGet(ctx, apart...).Val() }()
		var met []routing.Retry
		c.Eventually("it waits", func() bool { met = append(met, c.Events.TakeRetries()...); return len(met) > 1 })
		require.Equal(c.T, routing.FaultTryAgain, met[0].Fault)
		require.Empty(c.T, native)
		require.NoError(c.T, c.FinishMigration(ctx, slot))
		require.Equal(c.T, []any{"a", "b"}, <-native)
		require.EqualValues(c.T, 1, c.Client.Stats().Splits, "it stayed one command")
	})
}
