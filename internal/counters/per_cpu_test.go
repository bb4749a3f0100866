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

// BenchmarkChoiceOfCounters compares the two ways to choose a Set. A caller that hits the cache stays on its CPU. A caller
// that sends commands yields its CPU after each of them.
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
