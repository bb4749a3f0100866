package batch_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
)

// A job keeps one value of a call. The garbage collector must free all but its nearest neighbours.
func TestValueOfMGetKeepsAtMost4KiBAlive(t *testing.T) {
	for _, format := range []string{"key%d", "{one slot}%d"} {
		runLargeCall(t, format, func(c *largeCall) {
			keys, value := make([]string, 100), strings.Repeat("v", 500)
			for i := range keys {
				keys[i] = fmt.Sprintf(format, i)
				require.NoError(c, c.Set(c.Context(), keys[i], value))
			}
			values, err := batch.MGet(c.Context(), c.client, keys)
			require.NoError(c, err)
			kept, _ := values.At(7)
			var all []weak.Pointer[byte]
			for _, v := range values.All() {
				all = append(all, weak.Make(unsafe.StringData(v.Data)))
			}
			for range 3 { // a sync.Pool drops its objects in the second collection
				runtime.GC()
			}
			alive := 0
			for _, p := range all {
				if p.Value() != nil {
					alive += len(value)
				}
			}
			require.LessOrEqual(c, alive, 4<<10)
			require.Equal(c, value, kept)
		})
	}
}
