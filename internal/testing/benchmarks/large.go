package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/servers"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const (
	hugeKey     = "bench:{large}:value"
	hugeSize    = 16 * megabyte
	hugeWriters = 64
)

// A hugeReport contains the results of one client in all rounds.
type hugeReport struct {
	client string
	gets   []time.Duration

	mu     sync.Mutex
	writes []time.Duration // latencies of the INCR calls, including failed calls
	failed int
}

// measureHugeGet prints how one huge GET affects the INCR calls of other callers.
func measureHugeGet(ctx context.Context, rounds int, w io.Writer) (err error) {
	cluster, err := servers.Start(ctx, realcluster.Config{Masters: defaultShards}, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	direct := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer direct.Close()
	if err := direct.Set(ctx, hugeKey, make([]byte, hugeSize), 0).Err(); err != nil {
		return err
	}
	reports := []*hugeReport{{client: "slotmesh"}, {client: "goredis"}}
	for range rounds {
		for _, r := range reports {
			if err := r.addRound(ctx, cluster.Addrs()); err != nil {
				return fmt.Errorf("%s: %w", r.client, err)
			}
		}
	}
	fmt.Fprintf(w, "%d callers of INCR during the first GET of %d MiB, at 100 Mbit/s\n", hugeWriters, hugeSize/megabyte)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "client\tcalls\terrors\tp50\tp99\tmax\tGET\t\n")
	for _, r := range reports {
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%s\t%s\t%s\t\n", r.client, len(r.writes), r.failed,
			formatQuantile(r.writes, 0.5), formatQuantile(r.writes, 0.99), formatQuantile(r.writes, 1), formatQuantile(r.gets, 0.5))
	}
	return table.Flush()
}

// connect returns a new client whose connections share a bandwidth limit (a slowLink). A go-redis client gets one
// connection per caller.
func (r *hugeReport) connect(ctx context.Context, addrs []string) (redis.UniversalClient, error) {
	dial := newSlowLink(100).dial
	if r.client == "slotmesh" {
		return clients.ConnectSlotmesh(ctx, &redis.ClusterOptions{Addrs: addrs, Dialer: dial}, nil)
	}
	return redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: addrs, Dialer: dial, PoolSize: hugeWriters + 1, ReadTimeout: time.Minute, ContextTimeoutEnabled: true,
	}), nil
}

// addRound runs one round, in which it reads the huge value once. It uses a new client, so that the client cannot know
// from earlier reads that the value is large.
func (r *hugeReport) addRound(ctx context.Context, addrs []string) error {
	client, err := r.connect(ctx, addrs)
	if err != nil {
		return err
	}
	defer client.Close()
	var measuring, stopped atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stopped.Store(true)
	for i := range hugeWriters {
		writers.Go(func() {
			for key := fmt.Sprint("bench:{large}:", i); !stopped.Load(); time.Sleep(10 * time.Millisecond) {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				start := time.Now()
				err := client.Incr(ctx, key).Err()
				if cancel(); measuring.Load() {
					r.addWrite(time.Since(start), err)
				}
			}
		})
	}
	time.Sleep(300 * time.Millisecond) // give the writers time to connect
	measuring.Store(true)
	start := time.Now()
	value, err := client.Get(ctx, hugeKey).Result()
	r.gets = append(r.gets, time.Since(start))
	if err == nil && len(value) != hugeSize {
		err = fmt.Errorf("a value of %d bytes, not of %d", len(value), hugeSize)
	}
	return err
}

func (r *hugeReport) addWrite(took time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.writes = append(r.writes, took); err != nil {
		r.failed++
	}
}

// formatQuantile sorts the times and returns their quantile q, or "" if there are none.
func formatQuantile(times []time.Duration, q float64) string {
	if len(times) == 0 {
		return ""
	}
	slices.Sort(times)
	return figures.Duration(times[min(int(q*float64(len(times))), len(times)-1)])
}
