package conn

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/stretchr/testify/require"
)

// A retired connection accepts no more batches, and closes after the last reply.
func TestRetiredConnectionClosesAfterLastReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		first, second := submitAndWait(t, c, batch("a")), submitAndWait(t, c, batch("b"))
		c.Retire()
		require.True(t, c.Closing())
		require.False(t, c.Accepts())
		require.ErrorIs(t, c.Submit(batch("c")), ErrClosed)
		time.Sleep(10 * time.Second)
		require.NoError(t, c.Err())
		first.requireStillWaits(t)

		p.ReadRequest()
		p.Reply(bulk("a"))
		first.requireReply(t, bulk("a"))
		require.NoError(t, c.Err())
		p.ReadRequest()
		p.Reply(bulk("b"))
		second.requireReply(t, bulk("b"))
		require.ErrorIs(t, c.Err(), ErrClosed)
		require.Nil(t, p.ReadRequest(), "nothing else was sent")
	})
}

func TestRetiredIdleConnectionClosesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		go p.Echo()
		require.NoError(t, c.Do(t.Context(), batch("a")))
		c.Retire()
		require.ErrorIs(t, c.Err(), ErrClosed)
		c.Retire()
	})
}

// A retired connection also closes if all callers have given up. They may give
// up before or after the call of Retire.
func TestRetiredConnectionClosesWithoutWaitingCallers(t *testing.T) {
	for _, before := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := connect(t, Options{})
			ctx, cancel := context.WithCancel(t.Context())
			first, second := doInBackground(ctx, c, batch("a")), doInBackground(ctx, c, batch("b"))
			time.Sleep(time.Second)
			if before {
				cancel()
				synctest.Wait()
				require.NoError(t, c.Err())
			}
			c.Retire()
			cancel()
			require.ErrorIs(t, (<-first).err, context.Canceled)
			require.ErrorIs(t, (<-second).err, context.Canceled)
			require.ErrorIs(t, c.Err(), ErrClosed)
		})
	}
}

func TestRetiredConnectionWritesQueuedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		large, behind := submitAndWait(t, c, batch(string(make([]byte, 1<<20)))), submitAndWait(t, c, batch("behind"))
		c.Retire()
		require.Len(t, p.ReadRequest()[1], 1<<20)
		require.Equal(t, "behind", p.ReadRequest()[1])
		p.Reply("+A\r\n+B\r\n")
		large.requireReply(t, "+A\r\n")
		behind.requireReply(t, "+B\r\n")
		require.ErrorIs(t, c.Err(), ErrClosed)
	})
}

// If a caller gives up on a huge reply, the rest of the reply is not read, because reconnecting is cheaper.
func TestHugeUnwantedReplyRetiresConnection(t *testing.T) {
	for _, size := range []int{hugeReply / 2, 64 * hugeReply} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := connect(t, Options{ReadTimeout: time.Minute})
				ctx, cancel := context.WithCancel(t.Context())
				gaveUp := doInBackground(ctx, c, batch("a"))
				time.Sleep(time.Second)
				cancel()
				require.ErrorIs(t, (<-gaveUp).err, context.Canceled)
				behind := submitAndWait(t, c, batch("b"))
				p.ReadRequest()
				p.Reply(fmt.Sprintf("$%d\r\nabc", size))
				synctest.Wait()
				require.Equal(t, size > hugeReply, c.Closing())
				require.NoError(t, c.Err(), "another caller still waits")
				behind.requireStillWaits(t)

				rest := make([]byte, size-3)
				go func() {
					_, _ = p.Write(rest)
					p.Reply("\r\n" + bulk("b"))
				}()
				require.NoError(t, <-behind.err)
				require.Equal(t, bulk("b"), string(behind.x.Reply(0)))
				if size > hugeReply {
					require.ErrorIs(t, c.Err(), ErrClosed)
				} else {
					require.NoError(t, c.Err())
				}
			})
		})
	}
}

func TestHugeUnwantedReplyClosesIdleConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		ctx, cancel := context.WithCancel(t.Context())
		gaveUp := doInBackground(ctx, c, batch("a"))
		p.ReadRequest()
		p.Reply(fmt.Sprintf("$%d\r\nabc", 64*hugeReply))
		time.Sleep(time.Second)
		cancel()
		require.ErrorIs(t, (<-gaveUp).err, context.Canceled)
		go func() { _, _ = p.Write(make([]byte, 64*hugeReply)) }()
		awaitClosed(c)
		require.ErrorIs(t, c.Err(), ErrClosed)
	})
}

// A hookedConn calls the function afterRead after each successful Read, before the Conn sees
// the bytes.
type hookedConn struct {
	net.Conn
	afterRead atomic.Pointer[func()]
}

func (c *hookedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if then := c.afterRead.Load(); then != nil && n > 0 {
		(*then)()
	}
	return n, err
}

// Closing a connection must be safe at any time, even if the last bytes of a reply have been read but not yet
// delivered.
func TestBytesReadAfterCloseAreHarmless(t *testing.T) {
	for name, end := range map[string]func(*Conn){
		"closed": func(c *Conn) {
			go c.Close()
			for c.Err() == nil {
				runtime.Gosched()
			}
		},
		"broken":  func(c *Conn) { c.Abort(fmt.Errorf("a write that failed")) },
		"retired": (*Conn).Retire,
	} {
		for _, waits := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, waits %t", name, waits), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { closeWithinReply(t, end, waits) })
			})
		}
	}
}

func closeWithinReply(t *testing.T, end func(*Conn), waits bool) {
	client, p := conntest.Pipe()
	nc := &hookedConn{Conn: client}
	c := New(nc, Options{ReadTimeout: time.Minute})
	defer func() { _ = p.Close(); c.Close() }()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	x := batch("hello")
	over := doInBackground(ctx, c, x)
	p.ReadRequest()
	p.Reply("$5\r\nhe")
	time.Sleep(time.Second)
	if !waits {
		cancel()
		require.ErrorIs(t, (<-over).err, context.Canceled)
		time.Sleep(time.Second)
	}
	then := func() { end(c) }
	nc.afterRead.Store(&then)
	p.Reply("llo\r\n")
	if waits {
		if err := (<-over).err; err == nil {
			require.Equal(t, bulk("hello"), string(x.Reply(0)))
		} else {
			require.ErrorIs(t, err, c.Err())
		}
	}
	synctest.Wait()
	require.Error(t, c.Err())
}
