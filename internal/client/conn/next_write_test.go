package conn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// holdWriter keeps the next write from beginning, as a busy processor would.
func holdWriter(c *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = true
}

func shared(flags Flags) *RequestBatch {
	x := batch("text")
	x.Flags = Shared | flags
	return x
}

func TestBatchesOfOneWriteShareItsClockUnlessTheirTimeMatters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{})
		holdWriter(c)
		first, joins, timed, limited, checksMore := shared(0), shared(0), shared(Timed), shared(0), shared(NeedsIdleCheck)
		limited.Deadline = time.Now().Add(time.Hour)
		require.NoError(t, c.Submit(first))
		time.Sleep(time.Millisecond)
		for _, x := range []*RequestBatch{joins, timed, limited, checksMore} {
			require.NoError(t, c.Submit(x))
			require.Equal(t, x == joins, x.Began().Equal(first.Began()))
		}
	})
}

func TestChecksDoNotOutlastAWriteThatBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		submitAndWait(t, c, shared(MayOverflow))
		p.ReadRequest()
		blockWrites(t, c)
		require.NoError(t, c.Submit(shared(MayOverflow)))
		time.Sleep(time.Second)
		require.ErrorIs(t, c.Submit(shared(MayOverflow)), ErrSlow)
	})
}

func TestChecksDoNotOutlastAWithdrawnBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{})
		holdWriter(c)
		first := shared(NeedsIdleCheck)
		require.NoError(t, c.Submit(first))
		c.giveUp(first, ErrClosed)
		time.Sleep(doubtAfter)
		require.ErrorIs(t, c.Submit(shared(NeedsIdleCheck)), ErrIdle)
	})
}

func TestBatchThatJoinsAWriteMeetsTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{MaxInFlight: 2})
		holdWriter(c)
		require.NoError(t, c.Submit(shared(0)))
		require.NoError(t, c.Submit(shared(0)))
		require.ErrorIs(t, c.Submit(shared(0)), ErrFull)
		c.Retire()
		require.ErrorIs(t, c.Submit(shared(0)), ErrClosed)
	})
}
