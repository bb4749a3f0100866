//go:build integration

package decode

import (
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// heapOf returns the memory that a result of `build` keeps. It takes the least of several tries, because other goroutines can allocate.
func heapOf(build func() any) int64 {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var sizes []int64
	for range 3 {
		kept, before := make([]any, 16), heap()
		for i := range kept {
			kept[i] = build()
		}
		sizes = append(sizes, (heap()-before)/int64(len(kept)))
		runtime.KeepAlive(kept)
	}
	return slices.Min(sizes)
}

// The numbers of fields lie just above the sizes at which a map grows, and the lengths just above size classes of the allocator.
func TestCacheIsChargedForAllMemoryOfADecodedHash(t *testing.T) {
	for _, shape := range []struct{ fields, length int }{{1, 1}, {9, 17}, {15, 33}, {449, 1}, {897, 17}, {1793, 9}, {2, 3457}, {2, 32769}} {
		raw := resp.AppendArray(nil, 2*shape.fields)
		for i := range shape.fields {
			raw = resp.AppendBulk(resp.AppendBulk(raw, strconv.Itoa(i)), strings.Repeat("v", shape.length))
		}
		for share, copies := range map[bool]int64{true: 0, false: sizeOfCopies(raw)} {
			fields, _ := decodeStringMap(raw, share)
			require.Len(t, fields, shape.fields)
			require.LessOrEqual(t, heapOf(func() any {
				fields, _ := decodeStringMap(raw, share)
				return maps.Clone(fields)
			}), sizeOfMap(fields)+copies, "%+v", shape)

			vals, _ := decodeSlice(raw, share)
			require.LessOrEqual(t, heapOf(func() any {
				vals, _ := decodeSlice(raw, share)
				return slices.Clone(vals)
			}), sizeOfSlice(vals)+copies, "%+v", shape)
		}
	}
}
