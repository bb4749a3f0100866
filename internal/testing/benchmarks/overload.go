package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const (
	// overloadMegabits is the default speed of the limited node's link. It is low, so that a client can offer ten times
	// as much and still has CPU time to spare.
	overloadMegabits = 10
	overloadWindow   = 2 * time.Second
)

// defaultLoads are the offered loads, as multiples of the capacity.
var defaultLoads = []float64{0.5, 0.8, 1.2, 2, 5, 10}

// overloadCells returns the workloads of -overload. Their callers only measure the capacity.
func overloadCells() []worker.Cell {
	return []worker.Cell{
		{Command: "mget", Keys: 4 * defaultShards, Size: 1 << 10, Callers: 16, MaxKeys: 1_000},
		{Command: "get", Keys: 1, Size: 1 << 10, Callers: 16, MaxKeys: 1_000},
	}
}

// An overloadResult has the measurements of one workload.
type overloadResult struct {
	title    string
	capacity float64 // calls per second
	loads    []float64
	curves   []curve
}

// A curve has one client's sample for each offered load.
type curve struct {
	client  string
	samples []worker.Sample
}

// measureOverload prints how many calls succeed in time at each offered load, and draws them if s.svg is set.
func measureOverload(ctx context.Context, s *settings, stdout, stderr io.Writer) (err error) {
	var servers testbed
	defer func() { err = errors.Join(err, servers.close()) }()
	if err := servers.start(ctx, clusterKind{shards: defaultShards, service: true}); err != nil {
		return err
	}
	var results []overloadResult
	for _, c := range s.cells {
		r, err := s.runOverloadCell(ctx, servers.config, c, stderr)
		if err != nil {
			return fmt.Errorf("%s: %w", r.title, err)
		}
		r.print(stdout)
		results = append(results, r)
	}
	if s.svg == "" {
		return nil
	}
	return os.WriteFile(s.svg, drawOverload(results, s.megabits), 0o644)
}

func (s *settings) runOverloadCell(ctx context.Context, config clients.Config, c worker.Cell, progress io.Writer) (r overloadResult, err error) {
	r.title, r.loads = choose(c.Keys == 1, "GET", fmt.Sprintf("Cluster-wide MGET of %d keys", c.Keys)), s.loads
	if err := c.Dataset().Preload(ctx, config); err != nil {
		return r, fmt.Errorf("preload: %w", err)
	}
	window := cmp.Or(s.slice, overloadWindow)
	request := worker.OverloadRequest{Cell: c, Ramp: window / 10, Window: window / 2}
	if request.Keys, err = c.SpreadKeys(ctx, config); err != nil {
		return r, err
	}
	for _, client := range s.clients {
		sample, err := s.offer(ctx, client, config, request)
		if err != nil {
			return r, err
		}
		fmt.Fprintf(progress, "%s, in a loop, %s: %s calls/s\n", c.Command, client.Name, figures.Count(sample.PerSec))
		r.capacity = max(r.capacity, sample.PerSec)
		r.curves = append(r.curves, curve{client: client.Name})
	}
	// The ramp-up is long, because at 1.2 times the capacity a queue needs 1.25 s to outgrow the deadline.
	request.Ramp, request.Window = window*3/4, window
	for _, load := range r.loads {
		request.PerSec = load * r.capacity
		for i, client := range s.clients {
			sample, err := s.offer(ctx, client, config, request)
			if err != nil {
				return r, err
			}
			fmt.Fprintf(progress, "%s, %g×, %s: %s calls/s in time, p50 %s, lag %s, client's core %s, servers' cores %s, %.0f MB\n",
				c.Command, load, client.Name, figures.Count(sample.PerSec), figures.Time(sample.P50), figures.Time(sample.Lag),
				figures.Share(sample.Busy), figures.Share(sample.ServersBusy), sample.Memory/megabyte)
			r.curves[i].samples = append(r.curves[i].samples, sample)
		}
	}
	return r, nil
}

// offer measures one client at one load. It starts a new process and a new link to the first node, so that no backlog
// is left from the previous measurement.
func (s *settings) offer(ctx context.Context, client worker.Client, config clients.Config, r worker.OverloadRequest) (worker.Sample, error) {
	link, err := newSlowLink(s.megabits).listen(config.Addrs[0])
	if err != nil {
		return worker.Sample{}, err
	}
	defer link.Close()
	config.Proxies = map[string]string{config.Addrs[0]: link.Addr().String()}
	p, err := s.launcher.start(ctx, client, config, true)
	if err != nil {
		return worker.Sample{}, err
	}
	defer p.close()
	return p.sample(worker.Request{Overload: &r}, r.Ramp+r.Window, true)
}

func (r overloadResult) print(w io.Writer) {
	fmt.Fprintf(w, "\n%s: calls that succeed within %s, divided by the capacity of %s calls/s. In brackets: those that succeed later.\n\n",
		r.title, figures.Duration(worker.OverloadDeadline), figures.Count(r.capacity))
	head := []string{"offered load"}
	for _, load := range r.loads {
		head = append(head, fmt.Sprintf("%g×", load))
	}
	figures.PrintRow(w, append(head, "client's core, at most"))
	fmt.Fprintln(w, "|---|"+strings.Repeat("--:|", len(head)))
	for _, c := range r.curves {
		row, busy := []string{c.label()}, 0.0
		for _, sample := range c.samples {
			row, busy = append(row, r.formatShares(sample)), max(busy, sample.Busy)
		}
		figures.PrintRow(w, append(row, figures.Share(busy)))
	}
}

func (r overloadResult) formatShares(s worker.Sample) string {
	late := s.LatePerSec / r.capacity
	return fmt.Sprintf("%.2f", s.PerSec/r.capacity) + choose(late < 0.005, "", fmt.Sprintf(" (+%.2f)", late))
}

// label names the client for a reader who does not know this program.
func (c curve) label() string {
	return strings.NewReplacer("goredis", "go-redis", "-context", " with ContextTimeoutEnabled").Replace(c.client)
}
