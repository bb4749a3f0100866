package conn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPartsAddUpToTheirBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		go p.Echo()
		values := [][]byte{randomBytes(MinZeroCopy), randomBytes(MinZeroCopy + 9), randomBytes(MinZeroCopy + 1), randomBytes(MinZeroCopy + 2)}
		whole := zeroCopyBatch(values...)
		for _, to := range []int{1, 3, 4} {
			part := whole.NextPart(to)
			require.NoError(t, c.Do(t.Context(), part))
			whole.Collect(part)
			time.Sleep(time.Second)
		}
		var bytes int64
		for i, value := range values {
			require.True(t, bulk(string(value)) == string(whole.Reply(i)), "reply %d", i)
			bytes += int64(len(whole.Reply(i)))
		}
		require.Equal(t, len(whole.Reply(1)), whole.Largest())
		require.Equal(t, bytes, whole.Timing().Own.Bytes)
		require.Equal(t, 2*time.Second, whole.Timing().Ended.Sub(whole.Timing().Began))
		require.Zero(t, testing.AllocsPerRun(1, func() { c.Reclaim(whole) }), "the values are not copied")
	})
}

func TestOnlyThePartsAfterAFailedOneAreUnsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Second})
		go func() {
			p.Reply(bulk(p.ReadRequest()[1]))
			p.Reply(bulk(p.ReadRequest()[1]))
		}()
		whole := batch("answered", "answered", "lost", "unsent")
		whole.Scripts = []int{0, 2, 3}
		first := whole.NextPart(1)
		require.NoError(t, c.Do(t.Context(), first))
		whole.Collect(first)
		second := whole.NextPart(3)
		require.Equal(t, []int{1}, second.Scripts)
		require.ErrorIs(t, c.Do(t.Context(), second), ErrSilent)
		whole.Collect(second)
		require.Equal(t, 2, whole.Answered())
		require.False(t, c.Unsent(whole, 2))
		require.True(t, c.Unsent(whole, 3))
	})
}
