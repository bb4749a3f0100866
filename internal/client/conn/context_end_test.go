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
func cancelAfter(t *testing.T, c *Conn, x *RequestBatch, after time.Duration) (late time.Duration) {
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

func TestCallerReturnsAsSoonAsItsContextEnds(t *testing.T) {
	for _, after := range []time.Duration{0, time.Microsecond, 5 * time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{ReadTimeout: time.Minute})
			require.Zero(t, cancelAfter(t, c, batch("first"), after))
			patient := submitAndWait(t, c, batch("patient"))
			require.Zero(t, cancelAfter(t, c, batch("behind"), after))
			go p.Echo()
			patient.requireReply(t, bulk("patient"))
		})
	}
}

func TestCallerReturnsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{ReadTimeout: time.Minute})
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, c.Do(ctx, batch("a")), context.DeadlineExceeded)
		require.Equal(t, 50*time.Millisecond, time.Since(start))
	})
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
			require.NoError(t, c.Do(ctx, batch("a")))
			ctx.returned.Store(true)
			all = append(all, ctx)
		}
		time.Sleep(time.Second)
		c.Close()
		for _, ctx := range all {
			require.False(t, ctx.usedLate.Load())
		}
	})
}

func TestCancelledCallerDoesNotInterruptTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadTimeout: time.Minute})
		ctx, cancel := context.WithCancel(t.Context())
		reader := doInBackground(ctx, c, batch("a"))
		synctest.Wait()
		next := doInBackground(t.Context(), c, batch("b"))
		time.Sleep(time.Second)
		cancel()
		require.ErrorIs(t, (<-reader).err, context.Canceled)
		time.Sleep(50 * time.Second)
		go p.Echo()
		require.NoError(t, (<-next).err)
	})
}

// Caller A is cancelled just as its reply arrives and caller B begins to wait. The cancellation must not end or
// shorten B's wait, and must not change the read timeout.
func TestLateCancellationAffectsNoOtherCaller(t *testing.T) {
	for range 300 {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{ReadTimeout: time.Minute})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			first := doInBackground(ctx, c, batch("a"))
			time.Sleep(time.Second)
			p.ReadRequest()
			if rand.IntN(2) == 0 {
				go cancel()
				p.Reply(bulk("a"))
			} else {
				go p.Reply(bulk("a"))
				cancel()
			}
			second, start := batch("b"), time.Now()
			next := doInBackground(t.Context(), c, second)
			if err := (<-first).err; err != nil {
				require.ErrorIs(t, err, context.Canceled)
			}
			p.ReadRequest()
			time.Sleep(59 * time.Second)
			p.Reply(bulk("b"))
			require.NoError(t, (<-next).err)
			require.Equal(t, bulk("b"), string(second.Reply(0)))

			third := doInBackground(t.Context(), c, batch("c"))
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
					time.Sleep(time.Duration(rand.Int64N(int64(20 * time.Millisecond))))
				}
				p.Reply(bulk(args[1]))
			}
		}()
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() {
				for j := range 200 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rand.Int64N(int64(40*time.Millisecond))))
					err := c.Do(ctx, batch("x"))
					if err != nil && ctx.Err() == nil {
						t.Errorf("%d:%d: %v", i, j, err)
					}
					cancel()
					x, text := batch(fmt.Sprint(i, j)), bulk(fmt.Sprint(i, j))
					if err := c.Do(context.Background(), x); err != nil || string(x.Reply(0)) != text {
						t.Errorf("%d:%d: %v", i, j, err)
					}
				}
			})
		}
		callers.Wait()
		require.NoError(t, c.Err())
	})
}
