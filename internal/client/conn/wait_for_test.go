package conn

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/stretchr/testify/require"
)

const (
	shortWait = 10 * time.Millisecond
	longWait  = 30 * time.Millisecond
)

// waiterStates are the two places in which a batch can wait.
var waiterStates = map[string]func(t *testing.T, c *Conn, p *conntest.Peer){
	"first": func(*testing.T, *Conn, *conntest.Peer) {},
	"second": func(t *testing.T, c *Conn, p *conntest.Peer) {
		submitAndWait(t, c, batch("ahead"))
		p.ReadRequest()
	},
}

// asFirstAndAsSecond runs the test `play` twice, for the batch x: alone, and behind the batch of another caller.
//
// When `play` starts, the peer has already received x. `play` must make the peer send the string `first`, and then the
// reply to x. `first` is the reply to the other caller, or "" if there is none.
func asFirstAndAsSecond(t *testing.T, play func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, first string)) {
	for name, before := range waiterStates {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := connect(t, Options{ReadTimeout: time.Minute})
				before(t, c, p)
				x := repeatable("x")
				require.NoError(t, c.Submit(x))
				p.ReadRequest()
				first := ""
				if name == "second" {
					first = bulk("ahead")
				}
				play(t, c, p, x, first)
			})
		})
	}
}

func TestWaitForReturnsWithReply(t *testing.T) {
	asFirstAndAsSecond(t, func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, first string) {
		begun := time.Now()
		time.AfterFunc(shortWait, func() { p.Reply(first + bulk("x")) })
		over, err := c.WaitFor(t.Context(), x, longWait)
		require.True(t, over)
		require.NoError(t, err)
		require.Equal(t, shortWait, time.Since(begun))
		require.Equal(t, bulk("x"), string(x.Reply(0)))
	})
}

func TestWaitForFindsEarlierReply(t *testing.T) {
	asFirstAndAsSecond(t, func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, first string) {
		p.Reply(first + bulk("x"))
		synctest.Wait()
		over, err := c.WaitFor(t.Context(), x, 0)
		if !over { // no caller has read the reply yet
			err = c.Wait(t.Context(), x)
		}
		require.NoError(t, err)
		require.Equal(t, bulk("x"), string(x.Reply(0)))
	})
}

// A caller may call WaitFor any number of times. Between the calls, other callers read and get
// their replies.
func TestWaitForCanBeRepeated(t *testing.T) {
	asFirstAndAsSecond(t, func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, first string) {
		other := submitAndWait(t, c, batch("other"))
		p.ReadRequest()
		for range 3 {
			begun := time.Now()
			over, _ := c.WaitFor(t.Context(), x, shortWait)
			require.False(t, over)
			require.Equal(t, shortWait, time.Since(begun))
			other.requireStillWaits(t)
		}
		p.Reply(first + bulk("x") + bulk("other"))
		other.requireReply(t, bulk("other"))
		require.NoError(t, c.Wait(t.Context(), x))
		require.Equal(t, bulk("x"), string(x.Reply(0)))
		require.NoError(t, c.Err())
		x.Reset()
		x.Request = append(x.Request[:0], batch("again").Request...)
		go p.Echo()
		require.NoError(t, c.Do(t.Context(), x))
		require.Equal(t, bulk("again"), string(x.Reply(0)))
	})
}

func TestWaitForReturnsWhenConnectionBreaks(t *testing.T) {
	asFirstAndAsSecond(t, func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, _ string) {
		begun := time.Now()
		over, _ := c.WaitFor(t.Context(), x, shortWait)
		require.False(t, over)
		time.AfterFunc(shortWait, func() { _ = p.Close() })
		over, err := c.WaitFor(t.Context(), x, longWait)
		require.True(t, over)
		require.Error(t, err)
		require.Equal(t, c.Err(), err)
		require.Equal(t, 2*shortWait, time.Since(begun))
		require.False(t, c.Unsent(x, 0))
	})
	asFirstAndAsSecond(t, func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, _ string) {
		over, _ := c.WaitFor(t.Context(), x, shortWait)
		require.False(t, over)
		require.NoError(t, p.Close())
		synctest.Wait()
		require.Error(t, c.Wait(t.Context(), x))
	})
}

func TestWaitForReturnsWhenContextEnds(t *testing.T) {
	asFirstAndAsSecond(t, func(t *testing.T, c *Conn, p *conntest.Peer, x *RequestBatch, first string) {
		ctx, cancel := context.WithCancel(t.Context())
		begun := time.Now()
		time.AfterFunc(shortWait, cancel)
		over, err := c.WaitFor(ctx, x, longWait)
		require.True(t, over)
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, shortWait, time.Since(begun))
		other := submitAndWait(t, c, batch("other"))
		p.ReadRequest()
		p.Reply(first + bulk("x") + bulk("other"))
		other.requireReply(t, bulk("other"))
		require.Zero(t, c.Unanswered())
	})
}

// MarkStalled may be called during WaitFor, or between two calls of WaitFor.
func TestWaitForReturnsErrStalled(t *testing.T) {
	for _, between := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, p, reports := connectReportingLate(t, Options{ReadTimeout: time.Minute})
			front := submitAndWait(t, c, batch("front"))
			p.ReadRequest()
			x := repeatable("x")
			require.NoError(t, c.Submit(x))
			p.ReadRequest()
			wait := LateAfter * 2
			if between {
				over, _ := c.WaitFor(t.Context(), x, shortWait)
				require.False(t, over)
				c.MarkStalled((<-reports).reply)
			} else {
				go func() { c.MarkStalled((<-reports).reply) }()
			}
			over, err := c.WaitFor(t.Context(), x, wait)
			require.True(t, over)
			require.ErrorIs(t, err, ErrStalled)
			p.Reply(bulk("front") + bulk("x"))
			front.requireReply(t, bulk("front"))
		})
	}
}

// The request is not written yet when the connection is suspended, so it is withdrawn.
func TestWaitForReturnsWhenConnectionIsSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute, WriteTimeout: time.Minute})
		stuck := batch("stuck")
		stuck.Request = append(stuck.Request, make([]byte, 16<<20)...) // larger than the buffers of the connection
		stuck.Ends = nil
		go func() { _ = c.Do(t.Context(), stuck) }()
		synctest.Wait()
		x := repeatable("x")
		require.NoError(t, c.Submit(x))
		over, _ := c.WaitFor(t.Context(), x, shortWait)
		require.False(t, over)
		time.AfterFunc(shortWait, func() { c.SetSuspended(true) })
		over, err := c.WaitFor(t.Context(), x, longWait)
		require.True(t, over)
		require.ErrorIs(t, err, ErrStalled)
		require.True(t, c.Unsent(x, 0))
		_ = p.Close()
	})
}

// Many callers wait for their replies, each in several waits of random length. Some callers give up. Each remaining
// caller must get its own reply.
func TestRandomWaitForGetsOwnReplies(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{ReadTimeout: time.Minute})
			go echoSlowly(p, rand.New(rand.NewPCG(seed, 0)))
			var callers sync.WaitGroup
			for i := range 8 {
				rnd := rand.New(rand.NewPCG(seed, uint64(i+1)))
				callers.Go(func() {
					for j := range 20 {
						if err := waitInSteps(t.Context(), c, rnd, fmt.Sprint(i, ":", j)); err != nil {
							t.Errorf("seed %d: %v", seed, err)
						}
					}
				})
			}
			callers.Wait()
			require.NoError(t, c.Err())
			last := batch("last")
			require.NoError(t, c.Do(t.Context(), last))
			require.Equal(t, bulk("last"), string(last.Reply(0)))
			require.Zero(t, c.Unanswered())
		})
	}
}

// echoSlowly is like Peer.Echo, but pauses before each reply for a random time.
func echoSlowly(p *conntest.Peer, rnd *rand.Rand) {
	for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
		time.Sleep(time.Duration(rnd.IntN(4)) * time.Millisecond)
		p.Reply(bulk(args[len(args)-1]))
	}
}

func waitInSteps(ctx context.Context, c *Conn, rnd *rand.Rand, text string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gives := rnd.IntN(4) == 0
	if gives {
		time.AfterFunc(time.Duration(rnd.IntN(20))*time.Millisecond, cancel)
	}
	x := batch(text)
	if err := c.Submit(x); err != nil {
		return err
	}
	over, err := false, error(nil)
	for range rnd.IntN(4) {
		if over, err = c.WaitFor(ctx, x, time.Duration(rnd.IntN(8))*time.Millisecond); over {
			break
		}
	}
	if !over {
		err = c.Wait(ctx, x)
	}
	switch {
	case gives && errors.Is(err, context.Canceled):
		return nil
	case err == nil && string(x.Reply(0)) != bulk(text):
		return fmt.Errorf("%q, not %q", x.Reply(0), text)
	default:
		return err
	}
}
