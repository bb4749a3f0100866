package main

import (
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// A result holds the measurements of all clients for one workload (a worker.Cell). The flag -out writes the result as
// JSON.
type result struct {
	Name    string
	Cell    worker.Cell
	Clients []*clientResult
	Rate    float64       `json:",omitempty"` // calls per second in an open loop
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

// client returns the result of the named client. It returns nil if that client failed or did not run this workload.
func (r *result) client(name string) *clientResult {
	for _, c := range r.Clients {
		if c.Client == name && c.Error == "" {
			return c
		}
	}
	return nil
}

// median returns the median measurements of the named client. They are zero if the client failed or did not run this
// workload.
func (r *result) median(name string) worker.Sample {
	if c := r.client(name); c != nil {
		return c.Median
	}
	return worker.Sample{}
}

// bestOfPeers compares the peers (clients of other projects), and returns the best value of each figure that a goal
// can limit. The values may come from different peers. Only peers whose names begin with `prefix` count. If there is
// no such peer, all figures are zero.
func (r *result) bestOfPeers(prefix string) (best worker.Sample) {
	for _, c := range r.Clients {
		if !c.client.Peer || c.Error != "" || !strings.HasPrefix(c.Client, prefix) {
			continue
		}
		m := c.Median
		if best.PerSec == 0 {
			best = m
		}
		best = worker.Sample{
			PerSec: max(best.PerSec, m.PerSec), CPU: min(best.CPU, m.CPU), P99: min(best.P99, m.P99),
			Memory: min(best.Memory, m.Memory), Bytes: min(best.Bytes, m.Bytes),
		}
	}
	return best
}

// toBestPeer compares slotmesh with the best results of the other client libraries (the peers). The field goal.peers
// selects which of them count for this workload.
func (r *result) toBestPeer() comparison {
	return compareSamples(r.median(worker.Slotmesh), r.bestOfPeers(goalOf(r.Cell).peers), r.Cell.Size)
}
