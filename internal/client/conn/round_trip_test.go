package conn

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/client/window"
)

// An interruptedConn counts the reads that have ended at their deadline.
type interruptedConn struct {
	net.Conn
	interruptions atomic.Int64
}

func (c *interruptedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.interruptions.Add(1)
	}
	return n, err
}

func TestWindowWakesTheReaderOnlyWhileItHoldsACall(t *testing.T) {
	for calls, want := range map[int]int64{window.Usual: 0, window.Usual + 1: 1} {
		synctest.Test(t, func(t *testing.T) {
			client, p := conntest.Pipe()
			nc := &interruptedConn{Conn: client}
			c := New(nc, Options{MaxInFlight: 1000})
			var all sync.WaitGroup
			defer all.Wait()
			defer c.Close()
			all.Go(func() {
				for p.ReadRequest() != nil { // and never replies
				}
			})
			for range calls {
				x := batch("a")
				x.Flags |= Shared
				all.Go(func() { _ = c.Do(t.Context(), x) })
				synctest.Wait()
			}
			time.Sleep(LateAfter / 2)
			assert.Equal(t, calls-window.Usual, c.Backlog())
			assert.Equal(t, want, nc.interruptions.Load(), "%d calls", calls)
		})
	}
}

func TestWriteOfWithdrawnRequestsTimesNoRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const distance = 30 * time.Millisecond
		c, p := connect(t, Options{MaxInFlight: 1000})
		first := submitAndWait(t, c, batch("a"))
		time.Sleep(distance / 2)
		second := submitAndWait(t, c, batch("b"))
		time.Sleep(distance / 2)
		p.Reply(conntest.Bulk(p.ReadRequest()[1]))
		first.requireReply(t, conntest.Bulk("a"))

		c.mu.Lock()
		c.writing = true // as if the writer had not got a CPU yet
		c.mu.Unlock()
		withdrawn := batch("c")
		ctx, cancel := context.WithCancel(t.Context())
		assert.NoError(t, c.Submit(withdrawn))
		cancel()
		assert.ErrorIs(t, c.Wait(ctx, withdrawn), context.Canceled)
		c.wakeWriter <- struct{}{}

		time.Sleep(distance / 2)
		p.Reply(conntest.Bulk(p.ReadRequest()[1]))
		second.requireReply(t, conntest.Bulk("b"))
		assert.Equal(t, distance, c.opts.Distance.Get())
	})
}
