package topology

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/slotmap"
)

func TestDefectInTheEntryOfAReplicaCostsOnlyThatReplica(t *testing.T) {
	master, healthy := []any{"a.test", int64(7000), "a"}, []any{"b.test", int64(7000), "b"}
	for name, bad := range map[string]any{
		"port in the host":  []any{"c.test:7000", int64(7000), "c"},
		"space in the host": []any{"c test", int64(7000), "c"},
		"port too high":     []any{"c.test", int64(70000), "c"},
		"ID of the master":  []any{"c.test", int64(7000), "a"},
		"bad metadata":      []any{"c.test", int64(7000), "c", "text"},
		"no list":           nil,
	} {
		t.Run(name, func(t *testing.T) {
			reports := 0
			tracker := &Tracker{opts: Options{OnBadReplica: func(error) { reports++ }}}
			for _, reply := range [][]any{
				{[]any{int64(0), int64(16383), master, bad, healthy}},
				{[]any{int64(0), int64(9), master, healthy, bad}, []any{int64(10), int64(16383), master, healthy, bad}},
			} {
				slots, err := tracker.parseSlots(reply, "a.test:7000")
				require.NoError(t, err)
				require.Equal(t, "a.test:7000", slots.Master(16383))
				require.Equal(t, []slotmap.Node{{ID: "b", Addr: "b.test:7000", Hostname: "b.test"}}, slots.Shards()[0].Replicas)
			}
			require.Equal(t, 1, reports)

			_, err := tracker.parseSlots([]any{[]any{int64(0), int64(9), master, bad}, []any{int64(10), int64(19), bad}}, "a.test:7000")
			require.ErrorIs(t, err, slotmap.ErrBadReply, "the defect of a master")
		})
	}
}

func TestOnlyNodeWithoutHostAndPortIsTheOneThatWasDialled(t *testing.T) {
	const dialled, other = "a.test:6380", "b.test:6380"
	for name, tc := range map[string]struct {
		ids               [2]string
		seed, known, want string
	}{
		"one node":                {[2]string{"a", "a"}, dialled, dialled, dialled},
		"two nodes":               {[2]string{"a", "b"}, dialled, dialled, ""},
		"without ID":              {[2]string{}, dialled, dialled, ""},
		"another seed":            {[2]string{"a", "a"}, other, dialled, ""},
		"another node in the map": {[2]string{"a", "a"}, dialled, other, ""},
	} {
		tracker := &Tracker{opts: Options{Deployment: config.Deployment{Seeds: []string{dialled, tc.seed}}}}
		known, err := oneShard(tc.known)
		require.NoError(t, err)
		tracker.known.Store(known)
		slots, err := tracker.parseSlots([]any{
			[]any{int64(0), int64(0), []any{"", int64(0), tc.ids[0]}},
			[]any{int64(2), int64(2), []any{"", int64(0), tc.ids[1]}},
		}, dialled)
		require.NoError(t, err, name)
		require.Equal(t, tc.want, slots.Master(0), name)
		require.Equal(t, tc.want, slots.Master(2), name)
	}
}
