//go:build unix

package stateful_test

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// BenchmarkOneServer measures the CPU time of this process for a GET or a pipeline of GETs: with go-redis, with slotmesh, and
// through both bridges. The clients take turns, and the servers are other processes.
func BenchmarkOneServer(b *testing.B) {
	addrs := realcluster.Start(b, realcluster.Config{}).Addrs()
	peer, client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}), slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	readOnly := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadOnly: true})
	defer peer.Close()
	defer client.Close()
	defer readOnly.Close()
	clients := map[string]redis.Cmdable{
		"go-redis": peer, "direct": client, "bridge": oneServer(b, client), "cluster": clusterBridge(b, client), "ReadOnly": clusterBridge(b, readOnly),
	}
	for _, load := range []getLoad{{1, 1000, 1, 100}, {64, 100, 1, 100}, {1, 200, 100, 100}, {64, 5, 100, 100}, {1, 50, 1, 1 << 20}} {
		b.Run(fmt.Sprintf("callers=%d,gets=%d,bytes=%d", load.callers, load.gets, load.bytes), func(b *testing.B) {
			keys := make([]string, load.callers+load.gets)
			for i := range keys {
				keys[i] = "user:" + strconv.Itoa(i)
				require.NoError(b, client.Set(b.Context(), keys[i], strings.Repeat("v", load.bytes), 0).Err())
			}
			took := make(map[string]time.Duration)
			for b.Loop() {
				for name, client := range clients {
					pprof.Do(b.Context(), pprof.Labels("client", name), func(context.Context) { took[name] += load.time(b, client, keys) })
				}
			}
			b.ReportMetric(0, "ns/op")
			for name, d := range took {
				b.ReportMetric(float64(d.Microseconds())/float64(b.N*load.callers*load.calls), name+"-cpu-µs")
			}
			b.ReportMetric(float64(took["cluster"])/float64(took["go-redis"]), "cluster/go-redis")
		})
	}
}

// A getLoad has callers who each make a number of calls. A call with several GETs is a pipeline.
type getLoad struct{ callers, calls, gets, bytes int }

// time returns the CPU time that the load takes.
func (l getLoad) time(b *testing.B, client redis.Cmdable, keys []string) time.Duration {
	before := cpuTime(b)
	var running sync.WaitGroup
	for i := range l.callers {
		running.Go(func() {
			for range l.calls {
				if err := getEach(b.Context(), client, keys[i:i+l.gets]); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	return cpuTime(b) - before
}

func getEach(ctx context.Context, client redis.Cmdable, keys []string) error {
	if len(keys) == 1 {
		return client.Get(ctx, keys[0]).Err()
	}
	p := client.Pipeline()
	for _, key := range keys {
		p.Get(ctx, key)
	}
	_, err := p.Exec(ctx)
	return err
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
