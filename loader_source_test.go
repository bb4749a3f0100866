//go:build integration

package slotmesh

import (
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

// If two IDs have one key, the names are a slice of their own, which still points into the caller's memory for the other IDs.
func TestKeptNamesDoNotPointIntoTheCallersMemory(t *testing.T) {
	buffer := []byte("own")
	own := unsafe.String(&buffer[0], len(buffer))
	ids, keys := []string{own, "a", "b"}, []string{own, "shared", "shared"}
	names, _ := separate(ids, keys)
	separated := names[1]
	source := &loaderSource[string, int]{loader: new(Loader[string, int]), ids: ids, keys: keys, names: names}

	source.Keep([]int{0, 1})
	copy(buffer, "new")
	require.Equal(t, []string{"own", separated}, source.names[:2])
	require.Equal(t, []string{"own", "shared"}, source.keys[:2])
}
