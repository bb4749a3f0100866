package batch_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// addPrefix is a hook that changes the key of each command in place.
var addPrefix = pipelineHook(func(cmds []redis.Cmder, send func() error) error {
	for _, cmd := range cmds {
		cmd.Args()[1] = "app:" + cmd.Args()[1].(string)
	}
	return send()
})

const loadingReply = "-LOADING Redis is loading the dataset in memory\r\n"

func (c *largeCall) refuseOnce(command string) {
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}, Kind: clustertest.Answer, Reply: loadingReply})
}

func (c *largeCall) refuse(command string) *clustertest.ActiveFault {
	return c.Fault(clustertest.Fault{
		Match: clustertest.Selector{Addr: c.Masters()[0], Command: command}, Count: -1,
		Kind: clustertest.Answer, Reply: loadingReply,
	})
}

// requireIncremented checks that the servers have each key once, with one prefix and the value 1.
func (c *largeCall) requireIncremented(done *batch.Results) {
	plain := c.Client(c.T)
	require.EqualValues(c, len(c.keys), plain.DBSize(c.Context()).Val())
	for i, key := range c.keys {
		require.Equal(c, "1", plain.Get(c.Context(), "app:"+key).Val(), key)
		require.Equal(c, key, done.Key(i))
	}
}

func TestChangeOfAHookIsAppliedOnceToACommandThatIsSentAgain(t *testing.T) {
	runLargeCall(t, "later pass", func(c *largeCall) {
		c.client.AddHook(addPrefix)
		time.AfterFunc(2500*time.Millisecond, c.refuse("incr").Remove)
		done, err := batch.Do(c.within(time.Minute), c.client, c.increments()[:len(c.keys)], small)
		require.NoError(c, err)
		c.requireIncremented(done)
	})
	runLargeCall(t, "Retry", func(c *largeCall) {
		c.client.AddHook(addPrefix)
		outage, impatient := c.refuse("incr"), slotmesh.WithMaxWait(c.Context(), 0)
		done, err := batch.Do(impatient, c.client, c.increments()[:len(c.keys)])
		require.Error(c, err)
		require.Error(c, done.Retry(impatient, c.client))
		outage.Remove()
		require.NoError(c, done.Retry(c.Context(), c.client))
		c.requireIncremented(done)
	})
}

func TestDoKeepsTheOrderOfAKeyThatAHookChanges(t *testing.T) {
	one := batch.WithLimits(batch.Limits{Keys: 1})
	sets := func(c *largeCall) []redis.Cmder {
		return []redis.Cmder{redis.NewStatusCmd(c.Context(), "set", "k", "old"), redis.NewStatusCmd(c.Context(), "set", "k", "new")}
	}
	runLargeCall(t, "Retry undoes no later write", func(c *largeCall) {
		rejections := 1
		c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error {
			if rejections--; rejections >= 0 {
				return errors.New("the breaker is open")
			}
			return send()
		}))
		c.client.AddHook(addPrefix)
		done, _ := batch.Do(c.Context(), c.client, sets(c), one)
		require.Error(c, done.Retry(c.Context(), c.client))
		require.Equal(c, "new", c.client.Get(c.Context(), "app:k").Val())
	})
	runLargeCall(t, "no write follows a lost one", func(c *largeCall) {
		c.client.AddHook(addPrefix)
		c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}, Kind: clustertest.ResetReply})
		done, _ := batch.Do(c.Context(), c.client, sets(c), one)
		require.Equal(c, routing.Unknown, done.Outcome(0))
		require.Equal(c, routing.NotExecuted, done.Outcome(1))
	})
}

// contextHook records the contexts of pipelines.
type contextHook struct {
	pipelineHook
	mu   sync.Mutex
	seen []context.Context
}

func (h *contextHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.mu.Lock()
		h.seen = append(h.seen, ctx)
		h.mu.Unlock()
		return next(ctx, cmds)
	}
}

// A hook may copy writes in the background, with the context that it got.
func TestContextOfAHookEndsOnlyWithThatOfTheCaller(t *testing.T) {
	for name, call := range map[string]func(context.Context, *largeCall){
		"large call": func(ctx context.Context, c *largeCall) {
			_, err := batch.Del(ctx, c.client, c.keys, small)
			require.NoError(c, err)
		},
		"stream": func(ctx context.Context, c *largeCall) {
			for _, err := range batch.UnlinkSeq(ctx, c.client, slices.Values(c.keys), small, batch.WithWindow(50)) {
				require.NoError(c, err)
			}
		},
	} {
		for _, end := range []error{context.Canceled, context.DeadlineExceeded} {
			runLargeCall(t, fmt.Sprint(name, "/", end), func(c *largeCall) {
				hook := new(contextHook)
				c.client.AddHook(hook)
				ctx, cancel := context.WithCancel(c.Context())
				defer cancel()
				if end == context.DeadlineExceeded {
					ctx = c.within(time.Second)
				}
				call(ctx, c)
				require.NotEmpty(c, hook.seen)
				for _, seen := range hook.seen {
					require.NoError(c, seen.Err())
				}
				cancel()
				time.Sleep(2 * time.Second)
				for _, seen := range hook.seen {
					<-seen.Done()
					require.ErrorIs(c, seen.Err(), end)
				}
			})
		}
	}
}

// watchedContext counts the children that it would have to keep until it ends.
type watchedContext struct {
	context.Context
	done     chan struct{}
	children atomic.Int32
}

func (w *watchedContext) Done() <-chan struct{} { return w.done }

func (w *watchedContext) AfterFunc(func()) (stop func() bool) {
	w.children.Add(1)
	return func() bool { w.children.Add(-1); return true }
}

func TestStreamLeavesNothingInALongLivedContext(t *testing.T) {
	runLargeCall(t, "hook", func(c *largeCall) {
		c.client.AddHook(new(contextHook))
		ctx := &watchedContext{Context: context.Background(), done: make(chan struct{})}
		most := int32(0)
		for range batch.MGetSeq(ctx, c.client, slices.Values(c.keys), small, batch.WithWindow(50)) {
			most = max(most, ctx.children.Load())
		}
		require.Positive(c, most)
		require.Zero(c, ctx.children.Load())
	})
}

// waitingHook lets the first pipeline pass. The others wait until their context ends, as at a rate limiter.
type waitingHook struct {
	pipelineHook
	calls atomic.Int32
}

func (h *waitingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if h.calls.Add(1) > 1 {
			<-ctx.Done()
		}
		return next(ctx, cmds)
	}
}

func TestHookThatWaitsEndsWithItsStream(t *testing.T) {
	for name, leaves := range map[string]bool{"left": true, "cancelled": false} {
		runLargeCall(t, name, func(c *largeCall) {
			c.client.AddHook(new(waitingHook))
			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			begun := time.Now()
			for range batch.MGetSeq(ctx, c.client, slices.Values(c.keys), batch.WithWindow(50)) {
				synctest.Wait()
				if leaves {
					break
				}
				cancel()
			}
			require.Zero(c, time.Since(begun))
		})
	}
}

func TestWorkOfAHookIsWokenWhenTheCallerCancelsAfterTheCall(t *testing.T) {
	runLargeCall(t, "large call and short stream", func(c *largeCall) {
		hook := new(contextHook)
		c.client.AddHook(hook)
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		_, err := batch.Del(ctx, c.client, c.keys, small)
		require.NoError(c, err)
		for range batch.MGetSeq(ctx, c.client, slices.Values(c.keys)) {
		}
		var waiting atomic.Int32
		for _, seen := range hook.seen {
			waiting.Add(1)
			context.AfterFunc(seen, func() { waiting.Add(-1) })
		}
		cancel()
		synctest.Wait()
		require.Zero(c, waiting.Load())
	})
}

func TestRetrySendsAnArgumentThatTheCallerHasReplaced(t *testing.T) {
	runLargeCall(t, "set", func(c *largeCall) {
		c.client.AddHook(addPrefix)
		c.refuseOnce("set")
		set := redis.NewStatusCmd(c.Context(), "set", "k", "old")
		done, err := batch.Do(slotmesh.WithMaxWait(c.Context(), 0), c.client, []redis.Cmder{set})
		require.Error(c, err)
		set.Args()[2] = "new"
		require.NoError(c, done.Retry(c.Context(), c.client))
		require.Equal(c, "new", c.client.Get(c.Context(), "app:k").Val())
	})
}

// A lazyValue is equal to nothing, because it is a function.
type lazyValue func() string

func (v lazyValue) MarshalBinary() ([]byte, error) { return []byte(v()), nil }

func TestRetryRestoresAnArgumentThatCannotBeCompared(t *testing.T) {
	runLargeCall(t, "set", func(c *largeCall) {
		plain := c.Client(c.T)
		c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
			args := cmds[0].Args()
			inner := args[2].(lazyValue)
			args[2] = lazyValue(func() string { return "<" + inner() + ">" })
			return send()
		}))
		c.refuseOnce("set")
		set := redis.NewStatusCmd(c.Context(), "set", "k", lazyValue(func() string { return "v" }))
		done, err := batch.Do(slotmesh.WithMaxWait(c.Context(), 0), c.client, []redis.Cmder{set})
		require.Error(c, err)
		require.NoError(c, done.Retry(c.Context(), c.client))
		require.Equal(c, "<v>", plain.Get(c.Context(), "k").Val())
	})
}

// The race detector fails this test if Retry writes to the arguments.
func TestHookMayReadArgumentsInTheBackgroundDuringARetry(t *testing.T) {
	runLargeCall(t, "set", func(c *largeCall) {
		logged := make(chan any, 2)
		c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
			args := cmds[0].Args()
			go func() { logged <- args[2] }()
			return send()
		}))
		c.refuseOnce("set")
		done, err := batch.Do(slotmesh.WithMaxWait(c.Context(), 0), c.client, []redis.Cmder{redis.NewStatusCmd(c.Context(), "set", "k", "v")})
		require.Error(c, err)
		require.NoError(c, done.Retry(c.Context(), c.client))
		require.Equal(c, "v", <-logged)
		require.Equal(c, "v", <-logged)
	})
}

func TestCommandThatAHookSpreadsOverSeveralSlotsFailsAlone(t *testing.T) {
	runLargeCall(t, "mget", func(c *largeCall) {
		c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
			for _, cmd := range cmds {
				if cmd.Name() == "mget" {
					copy(cmd.Args(), []any{"mget", "b", "a"})
				}
			}
			return send()
		}))
		require.NoError(c, c.Kill(c.client.SlotMap().Master(hashtag.Slot("a"))))
		done, _ := batch.Do(slotmesh.WithMaxWait(c.Context(), 0), c.client, []redis.Cmder{
			redis.NewSliceCmd(c.Context(), "mget", "{b}1", "{b}2"), redis.NewIntCmd(c.Context(), "incr", "{b}3"),
		})
		require.Error(c, done.Err(0))
		require.NoError(c, done.Err(1))
	})
}

func TestWriteIsUnknownIfItsHookReturnsBeforeTheReply(t *testing.T) {
	errTimeout := errors.New("the hook has timed out")
	runLargeCall(t, "incr", func(c *largeCall) {
		c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error {
			go func() { _ = send() }()
			synctest.Wait()
			return errTimeout
		}))
		hold := c.Hold(clustertest.Selector{Command: "incr"})
		done, err := batch.Do(c.Context(), c.client, c.increments()[:2])
		require.ErrorIs(c, err, errTimeout)
		require.Equal(c, routing.Unknown, done.Outcome(0))
		require.Error(c, done.Retry(c.Context(), c.client))
		c.Cleanup(c.Hold(clustertest.Selector{Command: "del"}).Release)
		done, _ = batch.Del(c.Context(), c.client, c.keys[2:3])
		require.Equal(c, routing.Unknown, done.Outcome(0))
		synctest.Wait()
		hold.Release()
		synctest.Wait()
		require.Equal(c, "1", c.client.Get(c.Context(), c.keys[0]).Val())
	})
}

func TestAtomicCallIsNotDividedAfterAHookHasSpreadItsKeys(t *testing.T) {
	for first, strategy := range map[string]batch.Strategy{"x": batch.Native, "{x}": batch.Auto} {
		runLargeCall(t, first, func(c *largeCall) {
			c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
				cmds[1].Args()[1] = "another slot"
				return send()
			}))
			_, err := batch.MSetEx(c.Context(), c.client, []batch.Pair{{Key: first}, {Key: "{x}y"}}, time.Hour, batch.WithStrategy(strategy))
			require.ErrorIs(c, err, routing.ErrCrossSlot)
			require.Zero(c, c.client.DBSize(c.Context()).Val())
		})
	}
}

func TestHookCanPassTheCommandsOfAnAutoPipelinerToAClientWithHooks(t *testing.T) {
	runLargeCall(t, "mirror", func(c *largeCall) {
		mirror := c.Client(c.T)
		mirror.AddHook(new(contextHook))
		c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
			copied := make(chan error, 1)
			go func() {
				_, err := mirror.Pipelined(c.Context(), func(p redis.Pipeliner) error { return p.BatchProcess(c.Context(), cmds...) })
				copied <- err
			}()
			select {
			case err := <-copied:
				return errors.Join(err, send())
			case <-time.After(time.Minute):
				return errors.New("the mirror waits for this hook")
			}
		}))
		async, err := c.client.AsyncAutoPipelineWithOptions(&redis.AutoPipelineOptions{MaxFlushDelay: time.Millisecond})
		require.NoError(c, err)
		first, second := async.Incr(c.Context(), "a"), async.Incr(c.Context(), "b")
		require.NoError(c, errors.Join(first.Err(), second.Err()))
		require.EqualValues(c, 2, first.Val())
	})
}

func TestLeavingAStreamDoesNotWaitForAHungMaster(t *testing.T) {
	for _, hooked := range []bool{false, true} {
		for _, limits := range []batch.Limits{{}, {Keys: 5}} {
			runLargeCall(t, fmt.Sprint(hooked, limits), func(c *largeCall) {
				if hooked {
					c.client.AddHook(new(contextHook))
				}
				c.Cleanup(c.Hold(clustertest.Selector{Key: c.keys[50]}).Release)
				begun := time.Now()
				for range batch.MGetSeq(c.Context(), c.client, slices.Values(c.keys), batch.WithWindow(50), batch.WithLimits(limits)) {
					synctest.Wait() // until the second window hangs
					break
				}
				require.Zero(c, time.Since(begun))
			})
		}
	}
}

func TestLeavingAStreamDoesNotWaitForTheSlotMap(t *testing.T) {
	runLargeCall(t, "no seed answers", func(c *largeCall) {
		for _, addr := range c.Masters() {
			require.NoError(c, c.Kill(addr))
		}
		var left time.Time
		for range batch.MGetSeq(c.Context(), c.Client(c.T), slices.Values(c.keys), batch.WithWindow(50), small) {
			left = time.Now()
			break
		}
		require.Zero(c, time.Since(left))
	})
}

func TestPanicOfAHookReachesTheCallerOfAStream(t *testing.T) {
	for name, leaves := range map[string]bool{"to the end": false, "left while the window loads": true} {
		runLargeCall(t, name, func(c *largeCall) {
			windows := 0
			c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error {
				if windows++; windows == 2 {
					panic("a bug")
				}
				return send()
			}))
			require.PanicsWithValue(c, "a bug", func() {
				for range batch.MGetSeq(c.Context(), c.client, slices.Values(c.keys), batch.WithWindow(50)) {
					if leaves {
						break
					}
				}
			})
		})
	}
}

func TestWindowsOfAStreamShareOneChildOfTheirContext(t *testing.T) {
	runLargeCall(t, "hook", func(c *largeCall) {
		c.client.AddHook(new(contextHook))
		ctx := &watchedContext{Context: context.WithoutCancel(c.Context()), done: make(chan struct{})}
		for range batch.MGetSeq(withDeadline{ctx, time.Now().Add(time.Hour)}, c.client, slices.Values(c.keys), batch.WithWindow(10)) {
		}
		require.EqualValues(c, 1, ctx.children.Load())
	})
}

// withDeadline only names a deadline.
type withDeadline struct {
	*watchedContext
	at time.Time
}

func (w withDeadline) Deadline() (time.Time, bool) { return w.at, true }

func TestWorkOfAHookIsWokenAtTheDeadlineAfterItsWindow(t *testing.T) {
	runLargeCall(t, "hook", func(c *largeCall) {
		hook := new(contextHook)
		c.client.AddHook(hook)
		for range batch.MGetSeq(c.within(time.Second), c.client, slices.Values(c.keys), batch.WithWindow(50)) {
		}
		var work []<-chan struct{}
		for _, seen := range hook.seen {
			work = append(work, seen.Done())
		}
		require.Greater(c, len(work), 1)
		hook.seen = nil
		runtime.GC()
		for _, done := range work {
			<-done
		}
	})
}
