// Command cache compares the client-side caches of slotmesh, rueidis and go-redis on three real masters.
//
//	hit     GET of 1,000 cached keys
//	fill    GET of keys that were never read; the cache has room for them
//	full    the same, but the cache is full
//	twice   like full, but each key is read twice in a row, so even a cache that stores a key only on
//	        its second read must evict
//	memory  heap for each cached key
//	zipf    90 % GET and 10 % SET of keys with a Zipf distribution (s = 1.1)
//	calm    the same with 1 % SET
//
// Each of these workloads is called a cell. The number in a name such as hit-64 is the number of callers. Values have
// 64 bytes, and each reply is checked. In each round, every client runs once, in a rotating order. The report has the
// medians of all rounds.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func main() {
	rounds := flag.Int("rounds", 9, "number of rounds")
	keys := flag.Int("keys", 100_000, "number of keys; the number of calls grows with it")
	only := regexp.MustCompile("")
	flag.TextVar(only, "only", only, "run only the rows whose `cell/client` matches this regular expression")
	flag.Parse()
	if *rounds < 1 || *keys < hotKeys {
		log.Fatalf("want at least 1 round and %d keys", hotKeys)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	// Allocate 64 MiB to simulate the other data of a real service. Without this memory, the comparison would be
	// unfair. A client that wastes memory would have a larger heap, so the garbage collector would run less often, and
	// that client would seem faster.
	otherData := make([]byte, 64<<20)
	if err := run(ctx, os.Stdout, *rounds, *keys, only); err != nil {
		log.Fatal(err)
	}
	runtime.KeepAlive(otherData)
}

func run(ctx context.Context, out io.Writer, rounds, keys int, only *regexp.Regexp) error {
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cluster, err := realcluster.New(starting, realcluster.Config{NodeTimeout: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer cluster.Close()
	b := newBench(ctx, cluster, keys)
	fmt.Fprintln(out, "| cell | client | client ns/call | calls/s | server ns/call | server commands/call | bytes/entry | client time against no cache |\n|---|---|--:|--:|--:|--:|--:|--:|")
	for _, c := range cells {
		rivals := slices.DeleteFunc(slices.Clone(clients), func(k kind) bool {
			return !only.MatchString(c.name+"/"+k.name) || c.needsCache && !k.hasCache()
		})
		results := make(map[string][]result)
		for turn := range rounds * len(rivals) {
			k := rivals[(turn+turn/len(rivals))%len(rivals)]
			r, err := b.run(c, k)
			if err != nil {
				return fmt.Errorf("%s/%s: %w", c.name, k.name, err)
			}
			results[k.name] = append(results[k.name], r)
		}
		for _, k := range rivals {
			m := medians(results[k.name])
			fmt.Fprintf(out, "| %s | %s | %.0f | %.0f | %.0f | %.2f | %.0f | %s |\n", c.name, k.name,
				m[clientTime], m[throughput], m[serverTime], m[serverCommands], m[entryBytes],
				overhead(results[k.name], results[k.name+uncached]))
		}
	}
	return nil
}

// overhead returns how much the cache raises the client's CPU time, in percent. It computes a percentage for
// each round, and formats them as "median (lower quartile to upper quartile)".
func overhead(with, without []result) string {
	if len(without) == 0 {
		return ""
	}
	var percent []float64
	for round := range with {
		percent = append(percent, 100*(with[round][clientTime]/without[round][clientTime]-1))
	}
	slices.Sort(percent)
	n := len(percent)
	return fmt.Sprintf("%+.0f %% (%+.0f to %+.0f)", percent[n/2], percent[n/4], percent[n-1-n/4])
}

func medians(all []result) (m result) {
	for figure := range m {
		var values []float64
		for _, r := range all {
			values = append(values, r[figure])
		}
		slices.Sort(values)
		m[figure] = values[len(values)/2]
	}
	return m
}
