package cache

import (
	"strconv"
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/stretchr/testify/require"
)

func TestDecodedRepliesOnlyBorrowFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := New(Options{MaxBytes: limit}, nil)
		l, keys := s.NewLink("", false), 0
		var peak int64
		for ; s.bytes.used.Load()-s.decodedBytes.Load() < limit*9/10; keys++ {
			require.Nil(t, read(l, strconv.Itoa(keys), ""))
			require.NotNil(t, read(l, strconv.Itoa(keys), ""), "the cache admits a key at its first read")
			require.LessOrEqual(t, s.Stats().Bytes, int64(limit))
			peak = max(peak, s.decodedBytes.Load())
		}
		require.Greater(t, peak, int64(limit/2))
		require.EqualValues(t, keys, s.Stats().Entries)

		s.bytes.limit.Store(s.bytes.used.Load() - s.decodedBytes.Load())
		s.trim()
		require.Zero(t, s.decodedBytes.Load())
		require.Zero(t, s.Stats().Evictions)
	})
}

func TestRemovedEntryKeepsNoDecodedReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{}, nil)
		put(s.NewLink("", false), "k", "", []byte("reply"))
		var v View
		v.Open(t.Context(), s, false)
		v.peeked, _ = v.judge(new(s.nameOf("k", nil)))
		before := s.Stats().Bytes
		v.KeepDecoded("first", 100)
		v.KeepDecoded("second", 100)
		require.Equal(t, "first", v.Decoded())
		require.Equal(t, before+100, s.Stats().Bytes)

		s.invalidate("k", nil)
		v.KeepDecoded("late", 100)
		require.Nil(t, v.Decoded())
		require.Zero(t, s.Stats().Bytes)
	})
}

func TestEntryWithAShortIDStaysInItsSizeClass(t *testing.T) {
	require.LessOrEqual(t, unsafe.Sizeof(entry{})+shortID, uintptr(144))
}

func TestCacheWithoutAByteLimitKeepsNoDecodedReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{MaxBytes: -1, MaxEntries: 10}, nil)
		l := s.NewLink("", false)
		require.Nil(t, read(l, "key", ""))
		require.NotNil(t, read(l, "key", ""))
		require.Zero(t, s.decodedBytes.Load())
	})
}
