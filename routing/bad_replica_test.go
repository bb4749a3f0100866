package routing

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestReplicaWithAMalformedAddressStopsNoCallAndIsLoggedOnce(t *testing.T) {
	cluster := newCluster(t, 1)
	reply := resp.AppendArray(nil, 2)
	for _, slots := range [][2]int64{{0, 99}, {100, 16383}} {
		reply = resp.AppendInt(resp.AppendInt(resp.AppendArray(reply, 4), slots[0]), slots[1])
		for _, host := range []string{"10.0.0.1", "10.0.0.9:7000"} {
			reply = resp.AppendInt(resp.AppendBulk(resp.AppendArray(reply, 2), host), 7000)
		}
	}
	cluster.setSlotMapReply(string(reply))
	log := logged(slog.LevelWarn, func(trace *Trace) {
		opts := cluster.options()
		opts.Trace = trace.With(&Trace{})
		r := newRouter(t, opts)
		defer r.Close()
		require.NoError(t, r.Refresh(t.Context()))
		require.NoError(t, r.Process(t.Context(), incr(cluster.key(0))))
		require.Len(t, r.SlotMap().Nodes(), 1)
	})
	require.Equal(t, 1, strings.Count(log, `replica of 10.0.0.1:7000: host \"10.0.0.9:7000\" is neither`), log)
}
