package conn

import (
	"math"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// A starvedConn delays the reader or the writer once, as the scheduler of a busy process does.
type starvedConn struct {
	net.Conn
	reader, writer atomic.Int64 // delay of the next read and of the next write, in nanoseconds
}

func (c *starvedConn) Read(p []byte) (int, error) {
	time.Sleep(time.Duration(c.reader.Swap(0)))
	return c.Conn.Read(p)
}

// SetWriteDeadline delays the writer just before a Write. At this point, the requests have already left the queue.
func (c *starvedConn) SetWriteDeadline(t time.Time) error {
	time.Sleep(time.Duration(c.writer.Swap(0)))
	return c.Conn.SetWriteDeadline(t)
}

// answerAfter replies to one request after the time d.
func answerAfter(p *conntest.Peer, d time.Duration) {
	if p.ReadRequest() != nil {
		time.Sleep(d)
		p.Reply("+OK\r\n")
	}
}

func TestDelayInThisProcessIsNoReadTimeout(t *testing.T) {
	for _, who := range []string{"reader", "writer"} {
		t.Run(who, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, p := conntest.Pipe()
				nc := &starvedConn{Conn: client}
				if who == "reader" {
					nc.reader.Store(int64(3 * time.Second))
				} else {
					nc.writer.Store(int64(3 * time.Second))
				}
				c := New(nc, Options{ReadTimeout: time.Second, WriteTimeout: time.Minute})
				defer c.Close()
				go answerAfter(p, 900*time.Millisecond)
				require.NoError(t, c.Do(t.Context(), batch("a")))
				require.ErrorIs(t, c.Do(t.Context(), batch("unanswered")), ErrSilent)
			})
		})
	}
}

func TestNodeMayEndABlockLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: 50 * time.Millisecond})
		go answerAfter(p, 1100*time.Millisecond)
		x := batch("a")
		x.Block = time.Second
		require.NoError(t, c.Do(t.Context(), x))
	})
}

func TestLongestTimeoutsDoNotOverflow(t *testing.T) {
	for _, block := range []time.Duration{0, time.Second, math.MaxInt64} {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{ReadTimeout: math.MaxInt64, WriteTimeout: math.MaxInt64})
			go answerAfter(p, time.Hour)
			x := batch("a")
			x.Block = block
			require.NoError(t, c.Do(t.Context(), x))
		})
	}
}
