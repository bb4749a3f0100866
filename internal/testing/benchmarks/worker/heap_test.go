package worker

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachBenchmarkKeepsOtherData(t *testing.T) {
	liveHeap := func(roundTrip time.Duration) int {
		client := newFakeClient()
		client.change = func(string) string { return "v" }
		w := &worker{client: client, opened: &OpenRequest{Client: Slotmesh}}
		c := Cell{Command: "get", Keys: 1, Size: 1, Callers: 1, RoundTrip: roundTrip}
		_, err := w.measure(&MeasureRequest{Cell: c, Window: time.Millisecond})
		require.NoError(t, err)
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		runtime.KeepAlive(w)
		return int(memory.HeapAlloc)
	}
	require.InEpsilon(t, otherDataSize, liveHeap(0), 0.2)
	require.InEpsilon(t, otherDataSize, liveHeap(time.Millisecond), 0.2)
}
