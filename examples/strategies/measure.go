package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
)

const (
	latency = time.Millisecond // delay of each reply
	maxRuns = 25               // maximum number of runs for each call
	maxTime = time.Second / 4  // stop repeating a call after this time
)

var counts = [...]int{10, 100, 1000} // number of keys in each call

// strategies lists the measured strategies, the slowest first.
var strategies = [...]struct {
	name     string
	strategy batch.Strategy
	key      string // format of the keys
}{
	{"serial", batch.Serial, "strategies:%d"},
	{"pipelined", batch.Pipelined, "strategies:%d"},
	{"parallel", batch.Parallel, "strategies:%d"},
	{"hash-tagged", batch.Native, "{strategies}:%d"},
}

// times holds the results for one cluster: a median time for each strategy and each number of keys.
type times struct {
	masters int
	medians [len(strategies)][len(counts)]time.Duration
}

// measure starts a cluster in this process and measures all strategies on it.
func measure(ctx context.Context, cfg clustertest.Config) (t times, err error) {
	t.masters = cfg.Masters
	c, err := clustertest.New(cfg)
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: c.Dialer})
	defer client.Close()
	if err := client.Ready(ctx); err != nil { // connect before the measurement
		return t, err
	}
	for _, addr := range c.Addrs() {
		if err := c.Latency(addr, latency); err != nil {
			return t, err
		}
	}
	for w, way := range strategies {
		for i, n := range counts {
			if t.medians[w][i], err = median(ctx, client, way.strategy, pairs(way.key, n)); err != nil {
				return t, fmt.Errorf("%s, %d keys, %d masters: %w", way.name, n, t.masters, err)
			}
		}
	}
	return t, nil
}

func pairs(key string, n int) []batch.Pair {
	pairs := make([]batch.Pair, n)
	for i := range pairs {
		pairs[i] = batch.Pair{Key: fmt.Sprintf(key, i), Value: fmt.Sprintf("value %d", i)}
	}
	return pairs
}

// median writes the pairs, reads them back several times, and returns the median duration of these reads.
func median(ctx context.Context, client *slotmesh.Client, s batch.Strategy, pairs []batch.Pair) (time.Duration, error) {
	if _, err := batch.MSet(ctx, client, pairs); err != nil {
		return 0, err
	}
	keys := make([]string, len(pairs))
	for i, p := range pairs {
		keys[i] = p.Key
	}
	var took []time.Duration
	for first := time.Now(); len(took) == 0 || (len(took) < maxRuns && time.Since(first) < maxTime); {
		start := time.Now()
		values, err := batch.MGet(ctx, client, keys, batch.WithStrategy(s))
		took = append(took, time.Since(start))
		if err != nil {
			return 0, err
		}
		for i, p := range pairs {
			if got, _ := values.At(i); got != p.Value {
				return 0, fmt.Errorf("key %s holds %q, want %q", p.Key, got, p.Value)
			}
		}
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}

func printHeading(out io.Writer) {
	fmt.Fprintf(out, "Time of an MGET if every node answers after %v (median of up to %d calls)\n\n  masters   keys", latency, maxRuns)
	for _, way := range strategies {
		fmt.Fprintf(out, " %12s", way.name)
	}
	fmt.Fprintln(out)
}

// print prints one line for each key count in the list `counts`.
func (t times) print(out io.Writer) {
	for i, n := range counts {
		fmt.Fprintf(out, "  %7d %6d", t.masters, n)
		for w := range strategies {
			fmt.Fprintf(out, " %9.1f ms", milliseconds(t.medians[w][i]))
		}
		fmt.Fprintln(out)
	}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
