package archive

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

func TestMergePassesEachKeyOnceAndReadsLittleAhead(t *testing.T) {
	const files, keys = 2 * filesAtOnce, 3*runKeys + 1
	var read atomic.Int64
	var visited int64
	next := make([]int, files)
	require.NoError(t, merge(t.Context(), files, func(key rdb.FileKey) error {
		require.Equal(t, fmt.Sprint(next[key.DB]), key.Name)
		require.LessOrEqual(t, read.Load()-visited, int64((filesAtOnce+1)*runKeys))
		next[key.DB]++
		visited++
		return nil
	}, func(_ context.Context, i int, out *feed) (err error) {
		for n := 0; n < keys && err == nil; n++ {
			read.Add(1)
			err = out.add(rdb.FileKey{DB: i, Name: fmt.Sprint(n)})
		}
		return err
	}))
	require.EqualValues(t, files*keys, visited)
}

func TestOnlyOneFileAtATimeHoldsALargeValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waiting atomic.Int64 // values that were read, and not yet visited
		require.NoError(t, merge(t.Context(), filesAtOnce, func(rdb.FileKey) error {
			waiting.Add(-1)
			synctest.Wait()
			require.LessOrEqual(t, waiting.Load(), int64(1))
			return nil
		}, func(_ context.Context, _ int, out *feed) error {
			out.awaitTurn()
			waiting.Add(1)
			return out.add(rdb.FileKey{Payload: make([]byte, runBytes)})
		}))
	})
}

func TestErrorOnEitherSideEndsAMerge(t *testing.T) {
	failure := errors.New("failure")
	endless := func(_ context.Context, _ int, out *feed) (err error) {
		for err == nil {
			out.awaitTurn()
			err = out.add(rdb.FileKey{})
		}
		return err
	}
	synctest.Test(t, func(t *testing.T) { // it fails if a goroutine is left
		require.Equal(t, failure, merge(t.Context(), 2*filesAtOnce, func(rdb.FileKey) error { return failure }, endless))
		require.Equal(t, failure, merge(t.Context(), 2*filesAtOnce, ignoreKey, func(ctx context.Context, i int, out *feed) error {
			if i == 1 {
				return failure
			}
			return endless(ctx, i, out)
		}))
	})
}
