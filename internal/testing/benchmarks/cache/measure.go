package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

var value = strings.Repeat("v", 64)

// A result holds the figures of one measurement. The times in it are CPU time per call, in nanoseconds.
type result [figures]float64

const (
	clientTime = iota
	throughput
	serverTime
	serverCommands
	entryBytes
	figures
)

type bench struct {
	ctx     context.Context // context of the measured calls; some clients are faster if it cannot be cancelled
	whole   context.Context
	cluster *realcluster.Cluster
	keys    []string
}

func newBench(ctx context.Context, cluster *realcluster.Cluster, keys int) *bench {
	b := &bench{ctx: context.Background(), whole: ctx, cluster: cluster}
	for i := range keys {
		b.keys = append(b.keys, fmt.Sprintf("key:%08d", i))
	}
	return b
}

// run measures one workload (cell) with a new client.
func (b *bench) run(c cell, k kind) (result, error) {
	if err := b.reset(); err != nil {
		return result{}, err
	}
	if !k.hasCache() {
		c.size = 0
	}
	opened, err := k.open(b.whole, b.cluster.Masters(), c.size*len(b.keys))
	if err != nil {
		return result{}, err
	}
	defer opened.close()
	return c.run(b, opened, c.callers)
}

// reset writes all keys, to remove the CLIENT TRACKING state that earlier measurements have left on the servers. This
// works because a server stops tracking a key when the key is written.
func (b *bench) reset() error {
	c := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: b.cluster.Masters()})
	defer c.Close()
	pairs := make([]batch.Pair, len(b.keys))
	for i, key := range b.keys {
		pairs[i] = batch.Pair{Key: key, Value: value}
	}
	_, err := batch.MSet(b.whole, c, pairs)
	return err
}

func (b *bench) get(c client, key string) error {
	got, err := c.get(b.ctx, key)
	if err == nil && got != value {
		return fmt.Errorf("%s has the wrong value %q", key, got)
	}
	return err
}

// spread divides n calls among the callers.
func spread(callers, n int, call func(i int) error) error {
	errs := make([]error, callers)
	var running sync.WaitGroup
	for c := range callers {
		running.Go(func() {
			for i := c * n / callers; i < (c+1)*n/callers; i++ {
				if err := call(i); err != nil {
					errs[c] = err
					return
				}
			}
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}

func (b *bench) measure(callers, n int, call func(i int) error) (r result, err error) {
	runtime.GC()
	before, errBefore := b.serverLoad()
	start, used := time.Now(), worker.CPUTime()
	err = spread(callers, n, call)
	r[clientTime], r[throughput] = float64(worker.CPUTime()-used)/float64(n), float64(n)/time.Since(start).Seconds()
	after, errAfter := b.serverLoad()
	for _, figure := range []int{serverTime, serverCommands} {
		r[figure] = (after[figure] - before[figure]) / float64(n)
	}
	return r, cmp.Or(err, errBefore, errAfter)
}

// serverLoad returns the CPU time and the number of commands since the masters started, summed over all masters.
func (b *bench) serverLoad() (sum result, err error) {
	for _, addr := range b.cluster.Masters() {
		info, err := b.cluster.Do(b.whole, addr, "info")
		if err != nil {
			return sum, err
		}
		for line := range strings.FieldsSeq(fmt.Sprint(info)) {
			name, text, _ := strings.Cut(line, ":")
			switch n, _ := strconv.ParseFloat(text, 64); name {
			case "used_cpu_sys", "used_cpu_user":
				sum[serverTime] += n * 1e9
			case "total_commands_processed":
				sum[serverCommands] += n
			}
		}
	}
	return sum, nil
}
