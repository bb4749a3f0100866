package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/servers"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// measureReshard moves slots while a client is under load. For each client, it prints the duration of the move and the
// results of the client's calls. If a round fails, it prints the results of the earlier rounds.
func measureReshard(ctx context.Context, s *settings, stdout, stderr io.Writer) error {
	results := make([]*reshardResult, len(s.clients))
	for i, c := range s.clients {
		results[i] = &reshardResult{client: c}
	}
	err := s.runReshards(ctx, results, stderr)
	fmt.Fprintf(stdout, "\n%d slots of one master move to the others under %d callers\n\n", s.slots, worker.TrafficCallers)
	printReshards(stdout, results, s.markdown)
	return err
}

func (s *settings) runReshards(ctx context.Context, results []*reshardResult, progress io.Writer) error {
	for round := range s.rounds {
		for i := range results {
			r := results[(i+round)%len(results)] // each round starts with a different client
			one, err := s.reshardOnce(ctx, r.client)
			if err != nil {
				return fmt.Errorf("reshard with %s: %w", r.client.Name, err)
			}
			r.rounds = append(r.rounds, one)
			fmt.Fprintf(progress, "%d/%d %s: %s, %d calls, errors: %s\n", round+1, s.rounds, r.client.Name,
				figures.Duration(one.took), one.Calls, formatErrors(one.Errors))
		}
	}
	return nil
}

// reshardOnce starts a new cluster and a new worker. It then moves slots while the worker's callers use the cluster.
func (s *settings) reshardOnce(ctx context.Context, client worker.Client) (r reshardRound, err error) {
	cluster, err := servers.Start(ctx, realcluster.Config{Masters: defaultShards}, false)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	p, err := s.launcher.start(ctx, client, clients.Config{Addrs: cluster.Addrs(), Timeout: s.timeout}, false)
	if err != nil {
		return r, err
	}
	defer p.close()
	if _, err := p.request(worker.Request{Traffic: &worker.TrafficRequest{Every: s.every}}, 0); err != nil {
		return r, err
	}
	start := time.Now()
	if err := moveSlots(ctx, cluster.Cluster, s.slots); err != nil {
		return r, err
	}
	r.took = time.Since(start)
	response, err := p.request(worker.Request{Traffic: &worker.TrafficRequest{Stop: true}}, 0)
	if err != nil {
		return r, err
	}
	r.TrafficReport = *response.Traffic
	return r, nil
}

// moveSlots moves n slots away from the first master, and divides them equally among the other masters. It uses
// redis-cli, as an operator would.
func moveSlots(ctx context.Context, cluster *realcluster.Cluster, n int) error {
	from, others := cluster.Masters()[0], cluster.Masters()[1:]
	fromID, err := cluster.Do(ctx, from, "CLUSTER", "MYID")
	if err != nil {
		return err
	}
	for i, to := range others {
		toID, err := cluster.Do(ctx, to, "CLUSTER", "MYID")
		if err != nil {
			return err
		}
		if err := cluster.WaitReady(ctx); err != nil { // redis-cli stops if the slot maps of the nodes differ
			return err
		}
		part := n*(i+1)/len(others) - n*i/len(others)
		out, err := exec.CommandContext(ctx, "redis-cli", "--cluster", "reshard", from, "--cluster-yes",
			"--cluster-from", fmt.Sprint(fromID), "--cluster-to", fmt.Sprint(toID),
			"--cluster-slots", strconv.Itoa(part)).CombinedOutput()
		if err != nil {
			return fmt.Errorf("redis-cli: %w: %s", err, out[max(0, len(out)-200):])
		}
	}
	return nil
}
