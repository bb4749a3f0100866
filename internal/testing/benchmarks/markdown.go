package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const (
	servicesHead = `| service | PING | requests/s | worst round | p99 | CPU per request | best peer | requests / peer | p99 / peer | CPU / peer | client's core | servers' cores |
|---|--:|--:|--:|--:|--:|---|--:|--:|--:|--:|--:|`

	microbenchmarksHead = `| microbenchmark | calls/s | CPU per call | calls / released | CPU / released | calls / peer | CPU / peer | p99 / peer | memory / peer |
|---|--:|--:|--:|--:|--:|--:|--:|--:|`
)

// printHead starts the table that the cell belongs to.
func printHead(w io.Writer, c worker.Cell) {
	if !c.IsService() {
		fmt.Fprintf(w, "\nMicrobenchmarks on loopback. All processes share all cores; \"released\" is commit %s.\n\n%s\n", worker.ReleasedCommit, microbenchmarksHead)
		return
	}
	cores := "The client has NO core of its own, because that needs Linux and two cores"
	if client, servers := serviceCores(); client != nil {
		cores = fmt.Sprintf("The client runs on core %d; the servers and the delay run on cores %v", client[0], servers)
	}
	fmt.Fprintf(w, "\nServices. %s.\n\n%s\n", cores, servicesHead)
}

// columns returns the columns of this result's row in its table.
func (r *result) columns() []string {
	if r.Cell.IsService() {
		return r.serviceColumns()
	}
	ours, released := r.client(worker.Slotmesh).Median, r.client(worker.Released)
	toBest := func(field func(worker.Sample) float64, more bool) string {
		return r.ratioColumn(r.bestPeer(field, more), field)
	}
	return []string{
		r.title(), figures.Rate(ours.PerSec), figures.Time(ours.CPU),
		r.ratioColumn(released, perSec), r.ratioColumn(released, cpuTime),
		toBest(perSec, true), toBest(cpuTime, false), toBest(p99, false), toBest(peakMemory, false),
	}
}

func (r *result) serviceColumns() []string {
	slotmesh, best, cheapest := r.client(worker.Slotmesh), r.rival(), r.bestPeer(cpuTime, false)
	ours, cpu := slotmesh.Median, r.ratioColumn(cheapest, cpuTime)
	switch {
	case ours.JobWork > 0:
		cpu = "job's work: " + r.ratioColumn(best, jobWork)
	case cheapest.Client != best.Client && cheapest.Client != "":
		cpu += ", " + cheapest.Client
	}
	return []string{
		r.title(), figures.Time(r.Ping), figures.Rate(ours.PerSec), figures.Rate(worstRound(slotmesh.Rounds)), figures.Time(ours.P99),
		figures.Time(ours.CPU) + choose(ours.Pacing > 0, " (+ "+figures.Time(ours.Pacing)+" pacing)", ""),
		choose(best.Client == "", "-", best.Client), r.ratioColumn(best, perSec), r.ratioColumn(best, p99), cpu,
		figures.Share(ours.Busy), figures.Share(ours.ServersBusy),
	}
}

// ratioColumn divides a figure of slotmesh by that of another client.
func (r *result) ratioColumn(other clientResult, field func(worker.Sample) float64) string {
	return figures.RatioByRound(r.client(worker.Slotmesh).Rounds, other.Rounds, field).Markdown()
}

func (r *result) title() string {
	title := "`" + r.Name + "`"
	if failed := r.failedClients(); failed != nil {
		title += " (failed: " + strings.Join(failed, ", ") + ")"
	}
	return title
}
