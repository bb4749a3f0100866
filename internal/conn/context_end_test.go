package conn

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// cancelAfter sends x and cancels the call after the given duration. It measures how long the call then takes to
// return.
func cancelAfter(t *testing.T, c *Conn, x *Exchange, after time.Duration) (late time.Duration) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	over := doInBackground(ctx, c, x)
	synctest.Wait()
	time.Sleep(after)
	ended := time.Now()
	cancel()
	w := <-over
	require.ErrorIs(t, w.err, context.Canceled)
	return w.at.Sub(ended)
}

// The caller that is reading from the connection must return within two ticks (ContextCheckInterval) after its context
// ends. If it has already been reading for a while, it must return at once.
func TestReaderReturnsWhenItsContextEnds(t *testing.T) {
	for _, after := range []time.Duration{0, time.Microsecond, ContextCheckInterval - 1, ContextCheckInterval, ContextCheckInterval + 1, 2 * ContextCheckInterval, 2*ContextCheckInterval + 1, time.Second} {
		for _, busy := range []bool{false, true} { // if `busy` is true, the ticker is already running
			synctest.Test(t, func(t *testing.T) {
				c, p := connect(t, Options{ReadTimeout: time.Minute})
				if busy {
					go func() { p.ReadRequest(); p.Reply("+OK\r\n") }()
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					require.NoError(t, do(ctx, c, exchange("first")))
					time.Sleep(ContextCheckInterval / 2)
				}
				late := cancelAfter(t, c, exchange("a"), after)
				allowed := 2*ContextCheckInterval - after
				if after >= 2*ContextCheckInterval {
					allowed = 0
				}
				require.LessOrEqual(t, late, allowed, "%v after it began, busy %t", after, busy)
				require.NoError(t, c.Err())
			})
		}
	}
}

func TestReaderReturnsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{ReadTimeout: time.Minute})
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, do(ctx, c, exchange("a")), context.DeadlineExceeded)
		require.Equal(t, 50*time.Millisecond, time.Since(start))
	})
}

// One caller reads from the connection, while a second caller sleeps. When the context of the sleeping caller ends,
// that caller must return:
//   - at once, if it has already slept for a while or the context has a deadline
//   - within 2*ContextCheckInterval in all other cases
func TestSleepingCallerReturnsWhenItsContextEnds(t *testing.T) {
	for _, after := range []time.Duration{0, time.Microsecond, ContextCheckInterval, ContextCheckInterval + 1, 2*ContextCheckInterval - 1, 2 * ContextCheckInterval, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{ReadTimeout: time.Minute})
			reader := doInBackground(t.Context(), c, exchange("a"))
			synctest.Wait()
			readFor := func() *Exchange {
				x := exchange("b")
				x.WaitsAtOnce = true
				return x
			}
			late := cancelAfter(t, c, readFor(), after)
			require.LessOrEqual(t, late, max(0, 2*ContextCheckInterval-after), "%v after it began", after)

			begun := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), after+1)
			defer cancel()
			require.ErrorIs(t, do(ctx, c, readFor()), context.DeadlineExceeded)
			require.Equal(t, after+1, time.Since(begun))
			go p.Echo()
			require.NoError(t, (<-reader).err)
		})
	}
}

// A contextOfFinishedCall is a context that records whether it is used after its call has returned. The connection
// must not use it then, because the caller may have reused the context for another call.
type contextOfFinishedCall struct {
	context.Context
	returned atomic.Bool
	usedLate atomic.Bool
}

func (c *contextOfFinishedCall) noteUse() {
	if c.returned.Load() {
		c.usedLate.Store(true)
	}
}

func (c *contextOfFinishedCall) Done() <-chan struct{} { c.noteUse(); return c.Context.Done() }

func (c *contextOfFinishedCall) Value(key any) any { c.noteUse(); return c.Context.Value(key) }

func TestContextIsNotUsedAfterItsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		go p.Echo()
		parent, cancel := context.WithCancel(t.Context())
		defer cancel()
		var all []*contextOfFinishedCall
		for range 3 {
			ctx := &contextOfFinishedCall{Context: parent}
			require.NoError(t, do(ctx, c, exchange("a")))
			ctx.returned.Store(true)
			all = append(all, ctx)
		}
		time.Sleep(3 * idleAfter) // wait until the goroutine of watchIdle has started to read from the idle connection
		c.Close()
		for _, ctx := range all {
			require.False(t, ctx.usedLate.Load())
		}
	})
}

// If replies have been slow, the reading caller notices the end of its context immediately, not at the next tick.
func TestReaderOfSlowRepliesReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		go func() {
			p.ReadRequest()
			time.Sleep(slowReadTime + 1)
			p.Reply("+OK\r\n")
		}()
		require.NoError(t, do(t.Context(), c, exchange("slow")))
		for _, after := range []time.Duration{0, 1, ContextCheckInterval / 2} {
			require.Zero(t, cancelAfter(t, c, exchange("a"), after))
		}
		require.NoError(t, c.Err())
	})
}

func TestCancelledReaderDoesNotInterruptTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		ctx, cancel := context.WithCancel(t.Context())
		reader := doInBackground(ctx, c, exchange("a"))
		synctest.Wait()
		next := doInBackground(t.Context(), c, exchange("b"))
		time.Sleep(time.Second)
		cancel()
		require.ErrorIs(t, (<-reader).err, context.Canceled)
		time.Sleep(50 * time.Second)
		go p.Echo()
		require.NoError(t, (<-next).err)
	})
}

// Caller A is cancelled just as its reply arrives and caller B becomes the reader. The cancellation must not end or
// shorten B's read, and must not change the read timeout.
func TestLateCancellationAffectsNoOtherCaller(t *testing.T) {
	for range 300 {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{ReadTimeout: time.Minute})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			first := doInBackground(ctx, c, exchange("a"))
			time.Sleep(time.Second) // give the read time to start, so that cancel must interrupt a running read
			p.ReadRequest()
			if rand.IntN(2) == 0 {
				go cancel()
				p.Reply(bulk("a"))
			} else {
				go p.Reply(bulk("a"))
				cancel()
			}
			second, start := exchange("b"), time.Now()
			next := doInBackground(t.Context(), c, second)
			if err := (<-first).err; err != nil {
				require.ErrorIs(t, err, context.Canceled)
			}
			p.ReadRequest()
			time.Sleep(59 * time.Second)
			p.Reply(bulk("b"))
			require.NoError(t, (<-next).err)
			require.Equal(t, bulk("b"), string(second.Reply(0)))

			third := doInBackground(t.Context(), c, exchange("c"))
			w := <-third
			require.ErrorIs(t, w.err, ErrSilent)
			requireTook(t, 119*time.Second, w.at.Sub(start)) // 59 s for "b", plus the full read timeout of 60 s for "c"
		})
	}
}

func TestRandomCancellationsAffectNoOtherCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		go func() {
			for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
				if rand.IntN(8) == 0 {
					time.Sleep(time.Duration(rand.Int64N(int64(4 * ContextCheckInterval))))
				}
				p.Reply(bulk(args[1]))
			}
		}()
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() {
				for j := range 200 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rand.Int64N(int64(8*ContextCheckInterval))))
					err := do(ctx, c, exchange("x"))
					if err != nil && ctx.Err() == nil {
						t.Errorf("%d:%d: %v", i, j, err)
					}
					cancel()
					x, text := exchange(fmt.Sprint(i, j)), bulk(fmt.Sprint(i, j))
					if err := do(context.Background(), c, x); err != nil || string(x.Reply(0)) != text {
						t.Errorf("%d:%d: %v", i, j, err)
					}
				}
			})
		}
		callers.Wait()
		require.NoError(t, c.Err())
	})
}
