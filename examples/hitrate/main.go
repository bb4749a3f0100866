// Command hitrate shows how the hit rate of the client-side cache grows with its size. It reads from an embedded cluster,
// prints a table and draws slotmesh-hitrate.png in the folder for temporary files. The flag -o names another file.
//
//	go run -C examples/hitrate .
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
)

// A load is an access pattern: it determines how often each key is read.
type load struct {
	name string
	skew float64 // exponent of the Zipf distribution; 0: all keys are equally popular
}

var (
	loads = []load{{"Zipf 1.3", 1.3}, {"Zipf 1.01", 1.01}, {"uniform", 0}}
	sizes = []int{1, 2, 5, 10, 20, 50, 100} // cache sizes, as a percentage of all keys
	value = strings.Repeat("v", 100)
)

func main() {
	file := flag.String("o", filepath.Join(os.TempDir(), "slotmesh-hitrate.png"), "name of the picture")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), "Measures the hit rate of the client-side cache by its size, and draws a chart.\n\nUsage: hitrate [flags]\n\n")
		flag.PrintDefaults()
	}
	flag.Parse()
	rates, err := measure(interrupt.Context("hitrate"), 10_000)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%-10s %3d %% of the keys fit\n", "", sizes)
	for i, l := range loads {
		fmt.Printf("%-10s %3.0f %% hits\n", l.name, rates[i])
	}
	if err := draw(rates, *file); err != nil {
		log.Fatal(err)
	}
}

// measure returns the hit rate in percent, for each combination of workload and cache size.
func measure(ctx context.Context, keys int) ([][]float64, error) {
	cluster, err := clustertest.New(clustertest.Config{InMemory: true})
	if err != nil {
		return nil, err
	}
	defer cluster.Close()
	rates := make([][]float64, len(loads))
	for i, l := range loads {
		for _, size := range sizes {
			rate, err := l.hitRate(ctx, cluster, keys, keys*size/100)
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	return rates, nil
}

// hitRate writes the keys, reads them, and returns the cache's hit rate. The first two thirds of the reads are not
// counted, because they only warm up the cache.
func (l load) hitRate(ctx context.Context, cluster *clustertest.Cluster, keys, cacheEntries int) (float64, error) {
	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: cluster.Dialer}, func(o *slotmesh.Options) {
		o.Cache = &slotmesh.CacheOptions{MaxEntries: cacheEntries}
	})
	defer client.Close()
	var pairs []string
	for i := range keys {
		pairs = append(pairs, strconv.Itoa(i), value)
	}
	err := client.MSet(ctx, pairs).Err()
	next, reads, warm := l.chooser(uint64(keys)), 3*keys, int64(0)
	for i := 0; i < 3*reads && err == nil; i++ {
		if i == 2*reads {
			warm = client.Stats().Cache.Hits
		}
		err = client.Get(ctx, strconv.FormatUint(next(), 10)).Err()
	}
	return 100 * float64(client.Stats().Cache.Hits-warm) / float64(reads), err
}

func (l load) chooser(keys uint64) func() uint64 {
	random := rand.New(rand.NewPCG(1, 1))
	if l.skew == 0 {
		return func() uint64 { return random.Uint64N(keys) }
	}
	return rand.NewZipf(random, l.skew, 1, keys-1).Uint64
}
