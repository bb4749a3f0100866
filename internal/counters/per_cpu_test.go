package counters

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTotalsIncludeAllCPUsAndBothPaths(t *testing.T) {
	var p PerCPU
	var callers sync.WaitGroup
	for range 100 {
		callers.Go(func() {
			p.Current().Fast.Add(1)
			p.Current().Calls.Add(1)
			p.Current().Exchanges.Add(2)
			p.Current().Commands.Add(3)
			p.Current().Ended.Add(1)
			p.OfGoroutine().Hits.Add(5)
			p.OfGoroutine().Misses.Add(6)
		})
	}
	callers.Wait()
	require.Equal(t, []int64{100, 300, 400, 500, 600}, []int64{p.Running(), p.Exchanges(), p.Commands(), p.Hits(), p.Misses()})
}

// BenchmarkChoiceOfCounters compares the two ways to choose a Set, Current and OfGoroutine. It simulates two kinds of
// callers. Without runtime.Gosched, a caller stays on its CPU, as it does on cache hits. With runtime.Gosched, it
// gives up its CPU in each call, as it does when it waits for a reply.
func BenchmarkChoiceOfCounters(b *testing.B) {
	p := new(PerCPU)
	for _, yields := range []bool{false, true} {
		for name, choose := range map[string]func() *Set{"Current": p.Current, "OfGoroutine": p.OfGoroutine} {
			b.Run(fmt.Sprintf("yields=%v/%s", yields, name), func(b *testing.B) {
				b.SetParallelism(64)
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						if choose().Calls.Add(1); yields {
							runtime.Gosched()
						}
						choose().Ended.Add(1)
					}
				})
			})
		}
	}
}
