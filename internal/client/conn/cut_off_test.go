package conn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func writeBatch(text string) *RequestBatch {
	x := batch(text)
	x.Flags |= NeedsIdleCheck
	return x
}

func noteCutOffElsewhere(c *Conn) {
	time.Sleep(time.Millisecond)
	c.opts.LastCutOff.at.Store(new(time.Now()))
	time.Sleep(time.Millisecond)
}

func TestCutOffElsewhereCostsAnIdleConnectionOneTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, peer := connect(t, Options{})
		go peer.Echo()
		noteCutOffElsewhere(c)
		require.ErrorIs(t, c.Submit(writeBatch("a")), ErrIdle)
		require.NoError(t, c.Do(t.Context(), batch("ping")))
		time.Sleep(time.Millisecond)
		require.NoError(t, c.Do(t.Context(), writeBatch("a")))
	})
}

// The PING that tests a connection can itself lead to a later cut-off.
func TestCutOffElsewhereIsNotOutdatedByAnUnansweredTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{})
		noteCutOffElsewhere(c)
		require.NoError(t, c.Submit(batch("ping")))
		noteCutOffElsewhere(c)
		require.ErrorIs(t, c.Submit(writeBatch("a")), ErrIdle)
	})
}
