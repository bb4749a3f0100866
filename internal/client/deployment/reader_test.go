package deployment

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/slotmap"
)

// newShard returns a snapshot with one shard. Node 0 is the master, and the other nodes are replicas. The nodes have no
// connections.
func newShard(tb testing.TB, replicas int, zone string) *Snapshot {
	entry := []any{int64(0), int64(16383)}
	for i := range 1 + replicas {
		entry = append(entry, []any{"127.0.0.1", int64(7000 + i), string(rune('a' + i))})
	}
	slots, err := slotmap.Parse([]any{entry}, "127.0.0.1:7000")
	require.NoError(tb, err)
	return NewSnapshot(slots, zone, 0, func(at node.Endpoint) *node.Node {
		n := node.New(at, node.Options{})
		tb.Cleanup(n.Pool.Close)
		return n
	})
}

func TestReadsAreSpreadOverTheRightNodes(t *testing.T) {
	tests := []struct {
		name     string
		from     ReadFrom
		replicas int
		failed   int // the node of the last attempt: 0 is the master, -1 means that there was no attempt
		retries  int
		avoided  []int  // nodes that have refused a read
		zone     []int  // nodes in the zone of the caller
		want     string // one letter for each expected node: m is the master, a to c are the replicas, "-" is no node
	}{
		{"all are available", ReadReplica, 3, -1, 0, nil, nil, "abc"},
		{"all are available", PreferReplica, 3, -1, 0, nil, nil, "abc"},
		{"all are available", PreferMaster, 3, -1, 0, nil, nil, "m"},
		{"no replica", ReadReplica, 0, -1, 0, nil, nil, "-"},
		{"no replica", PreferReplica, 0, -1, 0, nil, nil, "m"},
		{"no replica", PreferMaster, 0, -1, 0, nil, nil, "m"},
		{"no replica", ReadNearest, 0, -1, 0, nil, nil, "m"},
		{"one replica failed", ReadReplica, 3, 2, 1, nil, nil, "ac"},
		{"one replica failed", PreferReplica, 3, 2, 1, nil, nil, "ac"},
		{"all replicas failed", PreferReplica, 3, 2, 3, nil, nil, "m"},
		{"all replicas and the master failed", PreferReplica, 3, 0, 4, nil, nil, "abc"},
		{"the only replica failed", ReadReplica, 1, 1, 1, nil, nil, "a"},
		{"the only replica failed", PreferReplica, 1, 1, 1, nil, nil, "m"},
		{"the master failed", PreferMaster, 2, 0, 1, nil, nil, "ab"},
		{"the master failed", PreferMaster, 0, 0, 1, nil, nil, "m"},
		{"some replicas refused", PreferReplica, 3, -1, 0, []int{1, 3}, nil, "b"},
		{"all replicas refused", PreferReplica, 2, -1, 0, []int{1, 2}, nil, "m"},
		{"all replicas refused", ReadReplica, 2, -1, 0, []int{1, 2}, nil, "ab"},
		{"the master refused", PreferMaster, 1, -1, 0, []int{0}, nil, "a"},
		{"all refused", PreferMaster, 1, -1, 0, []int{0, 1}, nil, "m"},
		{"one replica in the zone", PreferReplica, 3, -1, 0, nil, []int{2}, "b"},
		{"two replicas in the zone", PreferReplica, 3, -1, 0, nil, []int{1, 3}, "ac"},
		{"one in the zone failed", PreferReplica, 3, 1, 1, nil, []int{1, 3}, "c"},
		{"the one in the zone refused", PreferReplica, 3, -1, 0, []int{2}, []int{2}, "ac"},
		{"only the master in the zone", PreferReplica, 2, -1, 0, nil, []int{0}, "ab"},
	}
	for _, test := range tests {
		t.Run(modeNames[test.from]+"/"+test.name, func(t *testing.T) {
			s := newShard(t, test.replicas, "here")
			here := "here"
			for _, i := range test.zone {
				s.Nodes[i].SetZone(here)
			}
			for _, i := range test.avoided {
				s.Nodes[i].AvoidReads(time.Hour)
			}
			tried := Tried{}
			if test.failed >= 0 {
				tried = Tried{Failed: s.Nodes[test.failed], Retries: test.retries}
			}
			seen := make(map[int]int)
			for rotation := range uint(60) {
				seen[s.Reader(0, test.from, tried, rotation)]++
			}
			got := ""
			for i := -1; i <= test.replicas; i++ {
				if seen[i] > 0 {
					got += string("-mabc"[i+1])
				}
			}
			require.Equal(t, test.want, got)
			for _, n := range seen {
				require.Equal(t, 60/len(test.want), n, "each node gets the same share")
			}
		})
	}
}

func TestChoosingTheNodeOfAReadAllocatesNothing(t *testing.T) {
	s := newShard(t, 3, "here")
	for from := range ReadRandom + 1 {
		rotation, tried := uint(0), Tried{}
		require.Zero(t, testing.AllocsPerRun(200, func() {
			s.Reader(0, from, tried, rotation)
			rotation++
		}), from)
	}
}

// BenchmarkReader measures the cost of choosing the node for a read. Reads from the master do not have this cost.
func BenchmarkReader(b *testing.B) {
	for from := ReadReplica; from <= ReadRandom; from++ {
		for _, zone := range []string{"", "here"} {
			b.Run(modeNames[from]+"/zone="+zone, func(b *testing.B) {
				s := newShard(b, 2, zone)
				for _, n := range s.Nodes {
					n.Latency.AddSingle(time.Millisecond)
					n.SetZone("")
				}
				tried, rotation, sum := Tried{}, uint(0), 0
				for b.Loop() {
					rotation++
					sum += s.Reader(0, from, tried, rotation)
				}
				_ = sum
			})
		}
	}
}

// readers simulates many reads of one shard. It returns the number of reads that each node gets. Node 0 is the master.
func readers(s *Snapshot, from ReadFrom) []int {
	seen := make([]int, len(s.Nodes))
	for rotation := range uint(64_000) {
		if rotation%explore != 0 { // skip the reads that ReadNearest sends to arbitrary nodes to measure their latency
			seen[s.Reader(0, from, Tried{}, rotation)]++
		}
	}
	return seen
}

func TestReadRandomUsesAllNodesOfTheShard(t *testing.T) {
	s := newShard(t, 3, "here")
	s.Nodes[1].SetZone("here")
	for _, n := range readers(s, ReadRandom) {
		require.InDelta(t, 63_000/4, n, 2000)
	}
	s.Nodes[0].AvoidReads(time.Hour)
	s.Nodes[2].AvoidReads(time.Hour)
	seen := readers(s, ReadRandom)
	require.Zero(t, seen[0])
	require.Zero(t, seen[2])
	s.Nodes[1].AvoidReads(time.Hour)
	s.Nodes[3].AvoidReads(time.Hour)
	require.Equal(t, []int{63_000, 0, 0, 0}, readers(s, ReadRandom), "no node is better than the master")
}

func TestNearestToleranceSpreadsReadsOverSimilarNodes(t *testing.T) {
	s := newShard(t, 3, "")
	for i, took := range []time.Duration{5, 1, 1, 3} {
		s.Nodes[i].Latency.AddSingle(took * time.Millisecond)
	}
	s.Nodes[2].Latency.AddSingle(1200 * time.Microsecond)
	only := readers(s, ReadNearest)
	require.Equal(t, []int{0, 63_000, 0, 0}, only)
	s.near = time.Millisecond
	seen := readers(s, ReadNearest)
	require.Equal(t, []int{0, 0}, []int{seen[0], seen[3]})
	require.InDelta(t, seen[1], seen[2], 2000)
	s.Nodes[1].AvoidReads(time.Hour)
	require.Equal(t, []int{0, 0, 63_000, 0}, readers(s, ReadNearest))
	s.near = time.Minute
	s.Nodes[1].AvoidReads(0)
	require.NotContains(t, readers(s, ReadNearest), 0)
}

var modeNames = []string{"ReadMaster", "ReadReplica", "PreferReplica", "PreferMaster", "ReadNearest", "ReadRandom"}
