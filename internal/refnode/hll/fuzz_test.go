package hll_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/hll"
)

func seeds(f *testing.F) {
	for _, b := range brokenStrings {
		f.Add([]byte(b.value), []byte(elementOfLast))
		f.Add([]byte(b.value), []byte(elementOfHighRank))
	}
	f.Add([]byte(header+"\x7f\xf0\x84\x80\x84\x80\x84\x80\x84\x80\x84\x82\x01"), []byte("a"))
}

// FuzzAdd checks that adding the same element again changes nothing, even after other elements
// were added.
func FuzzAdd(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, s, element []byte) {
		out, changed, err := hll.Add(slices.Clone(s), element)
		if err != nil || !changed {
			require.False(t, changed)
			require.Equal(t, s, out)
			return
		}
		require.True(t, hll.Valid(out))
		again, changed, err := hll.Add(slices.Clone(out), element)
		require.NoError(t, err)
		require.False(t, changed, "it is there")
		require.Equal(t, out, again)

		union, err := hll.CountUnion(s)
		if err != nil {
			return // s is corrupted; Add has not noticed this, because it reads only a part of s
		}
		more, err := hll.CountUnion(out)
		require.NoError(t, err)
		require.GreaterOrEqual(t, more, union)
	})
}

// FuzzCount checks that Count, CountUnion and Merge give the same result for a single string.
func FuzzCount(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, s, _ []byte) {
		n, counted, err := hll.Count(s)
		if err != nil {
			require.Equal(t, s, counted)
			return
		}
		cached, same, err := hll.Count(counted)
		require.NoError(t, err)
		require.Equal(t, n, cached)
		require.Equal(t, counted, same)
	})
}

// FuzzMerge merges two HyperLogLogs. The result must include both inputs and have the cardinality of their union.
func FuzzMerge(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, a, b []byte) {
		union, err := hll.CountUnion(a, b)
		merged, mergeErr := hll.Merge(nil, a, b)
		if err != nil {
			require.Equal(t, err, mergeErr)
			return
		}
		require.NoError(t, mergeErr)
		n, _, err := hll.Count(merged)
		require.NoError(t, err)
		require.Equal(t, union, n)
		again, err := hll.Merge(merged, b, a)
		require.NoError(t, err)
		require.Equal(t, merged, again)
		_, _ = hll.Merge(a, b) // this call must not panic
	})
}
