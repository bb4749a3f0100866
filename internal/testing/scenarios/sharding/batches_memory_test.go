//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"iter"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// heapOf returns the peak heap growth while f runs. The garbage collector runs often, so that the result
// includes little garbage.
func heapOf(f func()) int {
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	objects := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	heap := func() int { metrics.Read(objects); return int(objects[0].Value.Uint64()) }
	before := int(harness.MeasureFootprint().Heap)
	ctx, stop := context.WithCancel(context.Background())
	peak := make(chan int)
	go func() {
		most, tick := 0, time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			most = max(most, heap())
			<-tick.C
		}
		peak <- most
	}()
	f()
	stop()
	return <-peak - before
}

func memoryKey(i int) string { return fmt.Sprintf("memory:%07d", i) }

// memoryValue returns the 64-byte value to store under key.
func memoryValue(key string) string { return key + strings.Repeat(".", 64-len(key)) }

// A batch must use less memory than twice the size of its keys and values. A streaming call, which takes and returns
// iterators, must use a constant amount of memory, whatever the number of keys.
//
// In the soak, the batch has a million keys and the streaming call has ten million.
func TestHeavy_BatchMemory(t *testing.T) {
	n, rounds := 100_000, 3
	if integration.Soak() {
		n, rounds = 1_000_000, 10
	}
	harness.NeedMemory(t, 4<<30)
	harness.Real(t, func(c *harness.Cluster) {
		t, ctx, client := c.T, c.Context(), c.Connect(c.Direct)
		c.RequireWorks(client)

		const (
			perKey   = 16 + 16 + 16 + 64 // bytes per pair: the key, the value and their two string headers
			inFlight = 16 << 20          // total size of the requests in flight; it does not depend on the number of keys
		)
		pairs, keys := make([]batch.Pair, n), make([]string, n)
		for i := range pairs {
			keys[i] = memoryKey(i)
			pairs[i] = batch.Pair{Key: keys[i], Value: memoryValue(keys[i])}
		}
		took := heapOf(func() {
			_, err := batch.MSet(ctx, client, pairs)
			require.NoError(t, err)
		})
		t.Logf("MSET of %d keys: %d bytes of heap, %.2f times keys and values, which are the caller's", n, took, float64(took)/float64(n*perKey))
		require.Less(t, took, n*perKey+inFlight)

		var values *batch.Values
		took = heapOf(func() {
			var err error
			values, err = batch.MGet(ctx, client, keys)
			require.NoError(t, err)
		})
		t.Logf("MGET of %d keys: %d bytes of heap, %.2f times keys and values, of which the keys are the caller's", n, took, float64(took)/float64(n*perKey))
		require.Less(t, took, 2*n*perKey-n*32+inFlight)
		for i, key := range keys {
			if got, ok := values.At(i); !ok || got != memoryValue(key) {
				t.Fatalf("key %s: got %q", key, got)
			}
		}
		values, pairs, keys = nil, nil, nil

		read := 0
		took = heapOf(func() {
			for key, v := range batch.MGetSeq(t.Context(), client, repeatedKeys(n, rounds)) {
				if v.Data != memoryValue(key) {
					t.Fatalf("key %s: got %+v", key, v)
				}
				read++
			}
		})
		t.Logf("%d keys through MGetSeq: %d bytes of heap", read, took)
		require.Equal(t, n*rounds, read)
		require.Less(t, took, 64<<20)
	})
}

// repeatedKeys returns an iterator that yields the same n keys once per round.
func repeatedKeys(n, rounds int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range n * rounds {
			if !yield(memoryKey(i % n)) {
				return
			}
		}
	}
}
