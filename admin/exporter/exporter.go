// Package exporter offers the metrics and the health of a cluster to Prometheus.
//
//	prometheus.MustRegister(exporter.New(a, exporter.Options{}))
//
// Each scrape queries all nodes.
//
// Metrics carry the node ID in the label "id", so a time series continues when a node changes its address or role.
// The address and the role are labels of the metric slotmesh_node_info.
package exporter

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slotmesh/slotmesh/admin"
)

// Options are the options of New.
type Options struct {
	// Timeout limits one scrape. Defaults to 30 s.
	//
	// A node that hangs delays a scrape by up to twice admin.Options.Timeout. Keep this delay shorter than the scrape
	// timeout of Prometheus. For example, if Prometheus waits 10 s, set admin.Options.Timeout to less than 5 s.
	Timeout time.Duration
}

// New returns a collector for the Admin's cluster. To export several clusters, use [prometheus.WrapRegistererWith].
func New(a *admin.Admin, opts Options) prometheus.Collector {
	return collector{a, cmp.Or(max(0, opts.Timeout), 30*time.Second)}
}

type collector struct {
	admin   *admin.Admin
	timeout time.Duration
}

func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{clusterUp, clusterStatus, findings, nodeUp, nodeInfo, lacksData} {
		out <- desc
	}
	for _, s := range nodeSeries {
		out <- s.desc
	}
}

func (c collector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		if h, err := c.admin.Health(ctx); err == nil {
			collectHealth(out, h)
		}
	})
	m, err := c.admin.Metrics(ctx)
	if err != nil {
		out <- metric(clusterUp, gauge, 0)
		return
	}
	out <- metric(clusterUp, gauge, 1)
	for _, n := range m.Nodes {
		collectNode(out, &n)
	}
}

func collectHealth(out chan<- prometheus.Metric, h *admin.Health) {
	out <- metric(clusterStatus, gauge, map[admin.Severity]float64{admin.Warning: 1, admin.Critical: 2}[h.Status])
	counts := map[[2]string]float64{}
	lacking := map[string]float64{}
	for _, f := range h.Findings {
		counts[[2]string{string(f.Severity), f.Code}]++
		if f.Code == "replica-data" {
			lacking[f.Nodes[0]] = 1
		}
	}
	for _, n := range h.Nodes {
		if n.Error == "" {
			out <- metric(lacksData, gauge, lacking[n.ID], n.ID)
		}
	}
	for labels, n := range counts {
		out <- metric(findings, gauge, n, labels[:]...)
	}
}

func collectNode(out chan<- prometheus.Metric, n *node) {
	role := "master"
	if n.MasterID != "" {
		role = "replica"
	}
	out <- metric(nodeInfo, gauge, 1, n.ID, n.Addr, role, n.MasterID, n.Server)
	if n.Error != "" { // export no counters for an unreachable node: zero values would look like a restart
		out <- metric(nodeUp, gauge, 0, n.ID)
		return
	}
	out <- metric(nodeUp, gauge, 1, n.ID)
	for _, s := range nodeSeries {
		out <- metric(s.desc, s.kind, s.value(n), n.ID)
	}
}

func metric(desc *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) prometheus.Metric {
	m, err := prometheus.NewConstMetric(desc, kind, value, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return m
}
