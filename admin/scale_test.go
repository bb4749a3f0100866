//go:build integration

package admin_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
)

func sampleOf(shards int, memory int64) *admin.Metrics {
	node := admin.NodeMetrics{Slots: firstSlots(1)}
	return &admin.Metrics{Nodes: slices.Repeat([]admin.NodeMetrics{node}, shards), Total: admin.Usage{MemoryBytes: memory}}
}

func TestPolicyChangesOnlyForLastingLoad(t *testing.T) {
	policy := admin.Policy{MaxShards: 6, MemoryBytes: admin.Band{Low: 90, High: 100}}
	silent := sampleOf(4, 100)
	silent.Nodes[0].Addr, silent.Nodes[0].Error = "node:1", "timeout"
	for _, c := range []struct {
		samples []*admin.Metrics
		shards  int
		reason  string
	}{
		{[]*admin.Metrics{sampleOf(4, 420), sampleOf(4, 440)}, 5, "110 bytes of memory each"},
		{[]*admin.Metrics{sampleOf(4, 380), sampleOf(4, 440)}, 4, "not in all samples"},
		{[]*admin.Metrics{sampleOf(3, 900), sampleOf(4, 900)}, 4, "not in all samples"},
		{[]*admin.Metrics{sampleOf(4, 380)}, 4, "within the band"},
		{[]*admin.Metrics{sampleOf(4, 320)}, 4, "fewer masters would have more"},
		{[]*admin.Metrics{sampleOf(4, 200)}, 3, "below their bands"},
		{[]*admin.Metrics{sampleOf(3, 0)}, 3, "MinShards"},
		{[]*admin.Metrics{sampleOf(6, 900)}, 6, "MaxShards"},
		{[]*admin.Metrics{silent}, 4, "does not answer"},
	} {
		d, err := policy.Decide(c.samples...)
		require.NoError(t, err)
		require.Contains(t, d.Reason, c.reason)
		require.Equal(t, c.shards, d.Shards, c.reason)
	}
	_, err := admin.Policy{}.Decide(silent)
	require.ErrorContains(t, err, "MaxShards")
}

func TestPolicyAddsNoShardForConnections(t *testing.T) {
	policy := admin.Policy{MaxShards: 6, MemoryBytes: admin.Band{Low: 90, High: 100}, Connections: admin.Band{Low: 10, High: 50}}
	for memory, change := range map[int64]int{100: 0, 380: 0, 500: 1} {
		sample := sampleOf(4, memory)
		sample.Total.Connections = 4 * 60
		d, err := policy.Decide(sample)
		require.NoError(t, err)
		require.Equal(t, change, d.Change, d.Reason)
	}
}

func TestScaleReleasesANodeThatItCannotUse(t *testing.T) {
	shape{Masters: 1, Spares: 1}.Embedded(t, func(b *bed) {
		b.Do(b.Spares[0], "CONFIG", "SET", "requirepass", "other")
		nodes := &spareNodes{free: slices.Clone(b.Spares)}
		require.ErrorContains(b, b.Try(b.Admin.Scale(b.Context(), 2, admin.ScaleOptions{Provisioner: nodes})), "WRONGPASS")
		require.Empty(b, nodes.supplied)

		nodes.supplied = slices.Clone(b.Spares) // an interrupted run has left it
		plan, err := b.Admin.Scale(b.Context(), 1, admin.ScaleOptions{Provisioner: nodes})
		b.Apply(plan, err)
		require.Contains(b, plan.String(), b.Spares[0])
	})
}

// spareNodes is a Provisioner that has exactly the nodes that a test needs.
type spareNodes struct{ free, supplied []string }

func (s *spareNodes) Supply(context.Context) (string, error) {
	if len(s.free) == 0 {
		return "", errors.New("no node is left")
	}
	addr := s.free[0]
	s.free, s.supplied = s.free[1:], append(s.supplied, addr)
	return addr, nil
}

func (s *spareNodes) Supplied(context.Context) ([]string, error) { return s.supplied, nil }

func (s *spareNodes) Release(_ context.Context, addr string) error {
	s.free, s.supplied = append(s.free, addr), slices.DeleteFunc(s.supplied, func(a string) bool { return a == addr })
	return nil
}
