package lifetime

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTotalsIncludeAllCPUs(t *testing.T) {
	var p Counters
	var callers sync.WaitGroup
	for range 100 {
		callers.Go(func() {
			p.Current().Calls.Add(2)
			p.Current().Exchanges.Add(2)
			p.Current().Commands.Add(3)
			p.Current().Ended.Add(1)
			p.Current().Hits.Add(5)
			p.Current().Misses.Add(6)
		})
	}
	callers.Wait()
	require.Equal(t, []int64{100, 200, 300, 500, 600}, []int64{p.Running(), p.Exchanges(), p.Commands(), p.Hits(), p.Misses()})
}
