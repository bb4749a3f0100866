package exporter_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/exporter"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// scraper returns a function that gathers the gauges, by their names followed by the values of their labels.
func scraper(b *testbed.Bed) func() map[string]float64 {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(exporter.New(b.Admin, exporter.Options{}))
	return func() map[string]float64 {
		families, err := registry.Gather()
		require.NoError(b, err)
		values := map[string]float64{}
		for _, family := range families {
			for _, m := range family.Metric {
				name := family.GetName()
				for _, label := range m.Label {
					name += " " + label.GetValue()
				}
				values[name] = m.GetGauge().GetValue()
			}
		}
		return values
	}
}

func TestScrapeNamesAReplicaThatLacksData(t *testing.T) {
	t.Parallel()
	b := testbed.Shape{Masters: 1, Replicas: 1}.Real(t)
	b.Fill(testbed.Keys(3))
	master, replica := "slotmesh_node_lacks_data "+b.ID(b.Masters[0]), "slotmesh_node_lacks_data "+b.ID(b.Replicas[0])
	scrape := scraper(b)
	require.Subset(b, scrape(), map[string]float64{master: 0, replica: 0})
	b.EmptyReplica(b.Replicas[0])
	b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "replica-data") })
	require.Subset(b, scrape(), map[string]float64{master: 0, replica: 1})
}

func TestScrapeLabelsEveryNodeByID(t *testing.T) {
	testbed.Shape{Masters: 2}.Embedded(t, func(b *testbed.Bed) {
		b.Fill(testbed.KeysIn(1, 7))
		id, scrape := b.ID(b.Masters[0]), scraper(b)
		require.Subset(b, scrape(), map[string]float64{
			"slotmesh_node_keys " + id: 7, "slotmesh_node_slots " + id: 8192, "slotmesh_cluster_findings no-replica warning": 2,
		})
		b.Kill(b.Masters[0])
		require.Subset(b, scrape(), map[string]float64{"slotmesh_node_up " + id: 0, "slotmesh_cluster_status": 2})
		require.NotContains(b, scrape(), "slotmesh_node_commands_total "+id)
		b.Kill(b.Masters[1])
		require.Equal(b, map[string]float64{"slotmesh_cluster_up": 0}, scrape())
	})
}
