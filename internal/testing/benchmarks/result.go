package main

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// A result holds the measurements of all clients for one workload (a worker.Cell). The flag -out writes the result as
// JSON.
type result struct {
	Name    string
	Cell    worker.Cell
	Clients []*clientResult
	Ping    time.Duration `json:",omitempty"` // measured round trip of a service
	Took    time.Duration // duration of all rounds, including the set-up
}

type clientResult struct {
	Client string
	Median worker.Sample
	Rounds []worker.Sample
	Error  string `json:",omitempty"`

	client worker.Client
}

// newResult returns an empty result for the workload c. The result lists only the clients that run this workload.
func newResult(c worker.Cell, clients []worker.Client) *result {
	r := &result{Name: c.Name(), Cell: c}
	for _, client := range clients {
		if client.Runs(c) {
			r.Clients = append(r.Clients, &clientResult{Client: client.Name, client: client})
		}
	}
	return r
}

func (r *result) failedClients() (names []string) {
	for _, c := range r.Clients {
		if c.Error != "" {
			names = append(names, c.Client)
		}
	}
	return names
}

// client returns the result of the named client. The result is empty if that client failed or did not run this
// workload.
func (r *result) client(name string) clientResult {
	for _, c := range r.Clients {
		if c.Client == name && c.Error == "" {
			return *c
		}
	}
	return clientResult{}
}

// bestPeer returns the result of the peer with the best median of one figure: the highest if `more` is true, and
// otherwise the lowest. The result is empty if the figure is known for no peer.
func (r *result) bestPeer(field func(worker.Sample) float64, more bool) (best clientResult) {
	for _, c := range r.Clients {
		value := field(c.Median)
		if c.client.Peer && c.Error == "" && value > 0 && (best.Client == "" || value > field(best.Median) == more) {
			best = *c
		}
	}
	return best
}

// rival returns the best peer of the cell: the fastest, or the one with the least CPU time if all have the same pace.
func (r *result) rival() clientResult {
	if r.Cell.IsPaced() {
		return r.bestPeer(cpuTime, false)
	}
	return r.bestPeer(perSec, true)
}

// toRival divides the throughput of a client by that of the rival.
func (r *result) toRival(client string) figures.Ratio {
	return figures.RatioByRound(r.client(client).Rounds, r.rival().Rounds, perSec)
}
