package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/servers"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// situation describes why a call is still waiting when it is cancelled.
type situation struct {
	name    string
	paused  bool // the node is stopped by SIGSTOP
	others  int  // number of other calls that already wait for the node
	command string
}

var situations = []situation{
	{name: "GET, the node does not answer", paused: true, command: "get"},
	{name: "GET behind 256 others, the node does not answer", paused: true, others: 256, command: "get"},
	{name: "BLPOP without a timeout", command: "blpop"},
}

// measureCancel prints how long a cancelled call takes to return, for each client and situation.
func measureCancel(ctx context.Context, s *settings, w io.Writer) (err error) {
	cluster, err := servers.Start(ctx, realcluster.Config{Masters: defaultShards}, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	key, err := keyOn(ctx, cluster.Cluster, cluster.Masters()[0])
	if err != nil {
		return err
	}
	for _, situation := range situations {
		fmt.Fprintf(w, "\n%s\n", situation.name)
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
		fmt.Fprintf(table, "client\tp50\tp99\tmax\tcalls\tnot within %v\t\n", worker.CancelLimit)
		for _, client := range s.clients {
			if !client.Runs(worker.Cell{Command: "get", Callers: 2}) {
				continue
			}
			report, err := s.cancelCalls(ctx, cluster.Cluster, client, situation, key)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil {
				return fmt.Errorf("%s: %w", situation.name, err)
			}
			printCancelReport(table, client.Name, report)
		}
		_ = table.Flush()
	}
	return nil
}

// keyOn returns a key that the master at addr serves.
func keyOn(ctx context.Context, cluster *realcluster.Cluster, addr string) (string, error) {
	for i := 0; ; i++ {
		key := fmt.Sprintf("bench:cancel:%d", i)
		owner, err := cluster.Owner(ctx, hashtag.Slot(key))
		if err != nil || owner == addr {
			return key, err
		}
	}
}

// cancelCalls starts a new worker process, which makes calls for `key` and cancels each of them. The first master must
// serve the key.
func (s *settings) cancelCalls(ctx context.Context, cluster *realcluster.Cluster, client worker.Client, situation situation, key string) (report *worker.CancelReport, err error) {
	p, err := s.launcher.start(ctx, client, clients.Config{Addrs: cluster.Addrs()}, false)
	if err != nil {
		return nil, err
	}
	defer p.close()
	if situation.paused {
		addr := cluster.Masters()[0]
		if err := cluster.Pause(addr); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, cluster.Resume(addr)) }()
	}
	r := &worker.CancelRequest{Command: situation.command, Key: key, Others: situation.others, Calls: s.samples}
	response, err := p.request(worker.Request{Cancel: r}, time.Duration(s.samples)*worker.CancelAfter)
	return response.Cancel, err
}

func printCancelReport(w io.Writer, client string, report *worker.CancelReport) {
	times := report.Took
	quantile := func(q float64) string { return formatQuantile(times, q) }
	late := choose(report.Late == 0, "", fmt.Sprint(report.Late))
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t\n", client, quantile(0.50), quantile(0.99), quantile(1), len(times)+report.Late, late)
}
