package conn

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWriterDoesWithoutYieldsThatDoNotPay(t *testing.T) {
	for name, c := range map[string]struct {
		submitted int
		took      time.Duration
		yields    int
	}{
		"many callers":         {20, time.Millisecond, 10_000},
		"no other caller":      {0, time.Microsecond, 18},
		"a goroutine computes": {3, 10 * time.Millisecond, 18},
	} {
		var y yield
		var credit YieldCredit
		yields := 0
		for range 10_000 {
			if y.skip == 0 {
				yields++
				y.submitted = c.submitted
				y.learn(&credit, c.took, 3*int64(c.submitted))
			}
			y.noteWrite()
		}
		require.Equal(t, c.yields, yields, name)
	}
}

// With many nodes, a connection often has several yields in a row that no other caller joins. If it then did without,
// most requests would get a system call of their own.
func TestWritersKeepYieldingWhileThatPaysInTotal(t *testing.T) {
	var credit YieldCredit
	busy, quiet := yield{submitted: 3}, Conn{opts: Options{YieldCredit: &credit}, queued: []*segment{newSegment()}}
	yieldInVain := func() (n int) {
		for ; quiet.shouldYield(); n++ {
			quiet.yield.learn(&credit, time.Microsecond, 0)
		}
		return n
	}
	busy.learn(&credit, 100*time.Microsecond, 30)
	require.Equal(t, 3*perSavedWrite-1, yieldInVain())

	for range 1000 {
		busy.learn(&credit, 100*time.Microsecond, 30)
	}
	require.Equal(t, maxYieldCredit, yieldInVain(), "the other callers have left")

	busy.learn(&credit, 100*time.Microsecond, 30)
	busy.learn(&credit, 10*time.Millisecond, 3)
	require.Zero(t, yieldInVain(), "a goroutine computes")
}

// A writeCounter counts the calls of Write.
type writeCounter struct {
	net.Conn
	writes atomic.Int64
}

func (c *writeCounter) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestRunnableCallersShareTheirWrites(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		client, p := conntest.Pipe()
		nc := &writeCounter{Conn: client}
		c := New(nc, Options{})
		defer c.Close()
		const n, calls = 100, 50
		go func() {
			for i := 0; p.ReadRequest() != nil; i++ {
				if i%n == 0 {
					time.Sleep(time.Millisecond) // the node is a round trip away
				}
				p.Reply("+OK\r\n")
			}
		}()
		var callers sync.WaitGroup
		for range n {
			callers.Go(func() {
				for range calls {
					assert.NoError(t, c.Do(t.Context(), batch("a")))
				}
			})
		}
		callers.Wait()
		require.Less(t, nc.writes.Load(), int64(n*calls/5))
	})
}
