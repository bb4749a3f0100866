package batch_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

func somePairs(n int) iter.Seq[batch.Pair] {
	return func(yield func(batch.Pair) bool) {
		for i := range n {
			if !yield(batch.Pair{Key: fmt.Sprint("key ", i), Value: fmt.Sprint(i)}) {
				return
			}
		}
	}
}

func someKeys(n int, taken *int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for p := range somePairs(n) {
			if *taken++; !yield(p.Key) {
				return
			}
		}
	}
}

// The order of the keys and the reported progress must be correct for every window size.
func TestStreamsKeepOrderOfKeys(t *testing.T) {
	for _, n := range []int{0, 1, 255, 256, 257, 5000} {
		for _, window := range []int{0, 1, 7, 1000} {
			x := newFake(threeMasters(t))
			var reported batch.Progress
			opts := []batch.Option{
				batch.WithWindow(window),
				batch.WithProgress(func(p batch.Progress) {
					require.Greater(t, p.Done, reported.Done)
					reported = p
				}),
			}
			i := 0
			for key, err := range batch.MSetSeq(t.Context(), x, somePairs(n), opts...) {
				require.NoError(t, err)
				require.Equal(t, fmt.Sprint("key ", i), key)
				i++
			}
			require.Equal(t, n, i)
			require.Len(t, x.data, n)
			if n > 0 {
				require.Equal(t, batch.Progress{Done: n, Total: -1}, reported)
			}

			taken := 0
			reported, i = batch.Progress{}, 0
			for key, v := range batch.MGetSeq(t.Context(), x, someKeys(n+3, &taken), opts...) {
				require.Equal(t, fmt.Sprint("key ", i), key)
				if i < n {
					require.Equal(t, batch.Value{Data: fmt.Sprint(i), OK: true}, v)
				} else {
					require.Equal(t, batch.Value{}, v, "missing")
				}
				i++
			}
			require.Equal(t, n+3, i)

			i = 0
			for key, err := range batch.UnlinkSeq(t.Context(), x, someKeys(n+3, &taken), opts[0]) {
				require.NoError(t, err)
				require.Equal(t, fmt.Sprint("key ", i), key)
				i++
			}
			require.Equal(t, n+3, i)
			require.Empty(t, x.data)
		}
	}
}

// If the caller's loop ends with a break or a panic, the stream stops and reads no more keys from its input.
// Package synctest checks that no goroutine is left.
func TestBreakStopsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFake(threeMasters(t))
		taken := 0
		for key := range batch.MGetSeq(t.Context(), x, someKeys(1_000_000, &taken), batch.WithWindow(10)) {
			if key == "key 25" {
				break
			}
		}
		require.LessOrEqual(t, taken, 40)
		for range batch.MSetSeq(t.Context(), x, somePairs(1_000_000)) {
			break
		}
		require.Panics(t, func() {
			for range batch.MGetSeq(t.Context(), x, someKeys(1_000_000, &taken)) {
				panic("in the loop of the caller")
			}
		})
	})
}

// When the context ends or the client is closed, the stream reads no more keys from its input. It
// returns an error for each key that it has already read.
func TestStreamStopsWhenContextOrClientEnds(t *testing.T) {
	for _, closes := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var closed atomic.Bool
		x := newFake(threeMasters(t))
		x.respond = func([]string) response {
			if closed.Load() {
				return failure(routing.NotExecuted, routing.ErrClosed)
			}
			return success
		}
		done, failed, taken := 0, 0, 0
		for _, v := range batch.MGetSeq(ctx, x, someKeys(1_000_000, &taken), batch.WithWindow(100)) {
			if v.Err != nil {
				failed++
			} else if done++; done == 500 {
				if closed.Store(closes); !closes {
					cancel()
				}
			}
		}
		require.Equal(t, taken, done+failed, "each key that was read is returned")
		require.Positive(t, failed)
		require.Less(t, taken, 1000)
	}
}

func TestStreamReturnsBadArgumentAsError(t *testing.T) {
	x, taken := newFake(threeMasters(t)), 0
	for text, tc := range map[string]struct {
		x   batch.Executor
		opt batch.Option
	}{
		"nil executor":          {nil, batch.WithWindow(0)},
		"native strategy":       {x, batch.WithStrategy(batch.Native)},
		"bad window of -1 keys": {x, batch.WithWindow(-1)},
		"unknown strategy 100":  {x, batch.WithStrategy(100)},
	} {
		n := 0
		for key, v := range batch.MGetSeq(t.Context(), tc.x, someKeys(5, &taken), tc.opt) {
			require.Empty(t, key)
			require.ErrorContains(t, v.Err, text)
			n++
		}
		for key, err := range batch.MSetSeq(t.Context(), tc.x, somePairs(5), tc.opt) {
			require.Empty(t, key)
			require.ErrorContains(t, err, text)
			n++
		}
		require.Equal(t, 2, n)
	}
	require.Zero(t, taken)
	require.Empty(t, x.runs)
}

func TestOnlyAStreamThatReadsBeginsWithSmallWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // in fake time, no input is slow
		keys, pairs := make([]string, 4000), make([]batch.Pair, 4000)
		for i := range keys {
			keys[i] = "key:" + strconv.Itoa(i)
			pairs[i] = batch.Pair{Key: keys[i], Value: "value"}
		}
		var done []int
		x, progress := newFake(threeMasters(t)), batch.WithProgress(func(p batch.Progress) { done = append(done, p.Done) })
		for _, err := range batch.MSetSeq(t.Context(), x, slices.Values(pairs), progress) {
			require.NoError(t, err)
		}
		require.Equal(t, []int{4000}, done, "a write knows its size")

		done = nil
		for _, value := range batch.MGetSeq(t.Context(), x, slices.Values(keys), progress) {
			require.Equal(t, "value", value.Data)
		}
		require.Equal(t, []int{256, 768, 1792, 3840, 4000}, done, "the next values of a read may be large")
	})
}

func TestStreamReadsLargeValuesKeyByKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // in fake time, no input is slow
		x, keys, large := newFake(threeMasters(t)), make([]string, 20), strings.Repeat("v", 2000)
		for i := range keys {
			keys[i] = "{one slot}" + strconv.Itoa(i)
			x.data[keys[i]] = large + keys[i]
		}
		for key, value := range batch.MGetSeq(t.Context(), x, slices.Values(keys), batch.WithWindow(10)) {
			require.Equal(t, large+key, value.Data)
		}
		require.Equal(t, []int{1, 10}, []int{len(x.runs[0]), len(x.runs[1])})
	})
}

// The input can be a queue, whose items are lost if the loop ends at the first error.
func TestStreamTakesNoMoreInputOnceItsContextHasEnded(t *testing.T) {
	for _, before := range []int{0, 5, 12, 25} {
		ctx, cancel := context.WithCancel(t.Context())
		taken := 0
		endless := func(yield func(batch.Pair) bool) {
			for more := true; more; {
				if taken == before {
					cancel()
				}
				taken++
				more = yield(batch.Pair{Key: strconv.Itoa(taken), Value: "v"})
			}
		}
		var errs []error
		for _, err := range batch.MSetSeq(ctx, newFake(threeMasters(t)), endless, batch.WithWindow(10)) {
			errs = append(errs, err)
		}
		cancel()
		require.Equal(t, before+1, taken)
		require.Len(t, errs, taken)
		require.ErrorIs(t, errs[before], context.Canceled)
	}
}

func TestStreamDoesNotWaitForASlowInputToFillItsWindow(t *testing.T) {
	for gap, wantWindows := range map[time.Duration]int{0: 1, 990 * time.Microsecond: 20} {
		synctest.Test(t, func(t *testing.T) {
			x, windows, written := newFake(threeMasters(t)), 0, 0
			slow := func(yield func(batch.Pair) bool) {
				for p := range somePairs(2000) {
					if time.Sleep(gap); !yield(p) {
						return
					}
				}
			}
			for _, err := range batch.MSetSeq(t.Context(), x, slow, batch.WithProgress(func(batch.Progress) { windows++ })) {
				require.NoError(t, err)
				written++
			}
			require.Equal(t, 2000, written)
			require.Equal(t, wantWindows, windows, "a pair every %v", gap)
		})
	}
}

func (c *largeCall) setLatency(d time.Duration) {
	for _, addr := range c.Addrs() {
		require.NoError(c, c.Latency(addr, d))
	}
}

// The input is the consumer of a queue that becomes quiet. It can pause while a window is loading, and more than once.
func TestStreamSendsItsItemsWhileTheInputPauses(t *testing.T) {
	for _, latency := range []time.Duration{0, 70 * time.Millisecond, time.Second} {
		for _, burst := range []int{1, 10, 11, 25} {
			runLargeCall(t, fmt.Sprint(latency, "/", burst), func(c *largeCall) {
				c.setLatency(latency)
				var given, got []string
				bursts := func(yield func(batch.Pair) bool) {
					for p := range somePairs(4 * burst) {
						given = append(given, p.Key)
						if !yield(p) {
							return
						}
						if len(given)%burst == 0 {
							require.GreaterOrEqual(c, len(got), len(given)-burst, "results from before the last pause")
							time.Sleep(time.Minute)
							require.EqualValues(c, len(given), c.client.Exists(c.Context(), given...).Val())
						}
					}
				}
				for key, err := range batch.MSetSeq(c.Context(), c.client, bursts, batch.WithWindow(10)) {
					require.NoError(c, err)
					got = append(got, key)
				}
				require.Equal(c, given, got)
			})
		}
	}
}

// Items arrive just before, with and after the timer, and the loop is slow too. The last write of a key must win.
func TestStreamKeepsItsOrderAtAnyPaceOfTheInput(t *testing.T) {
	runLargeCall(t, "one key", func(c *largeCall) {
		c.setLatency(25 * time.Millisecond)
		random := rand.New(rand.NewPCG(1, 2))
		pause := func() { time.Sleep(time.Duration(max(0, random.IntN(8)-3)) * 50 * time.Millisecond) }
		const n = 500
		input := func(yield func(batch.Pair) bool) {
			for i := 0; i < n && yield(batch.Pair{Key: c.keys[i%3], Value: strconv.Itoa(i)}); i++ {
				pause()
			}
		}
		got := 0
		for key, err := range batch.MSetSeq(c.Context(), c.client, input, batch.WithWindow(4)) {
			require.NoError(c, err)
			require.Equal(c, c.keys[got%3], key)
			if got++; got%7 == 0 {
				pause()
			}
		}
		require.Equal(c, n, got)
		require.Equal(c, []any{"498", "499", "497"}, c.client.MGet(c.Context(), c.keys[:3]...).Val())
	})
}

func TestStreamSendsNothingAfterItHasEndedInAPause(t *testing.T) {
	for name, end := range map[string]struct {
		hookPanics, inputPanics, cancels bool
		stored                           int64
	}{
		"the input panics": {inputPanics: true, stored: 3},
		"a hook panics":    {hookPanics: true},
		"cancelled":        {cancels: true, stored: 3},
		"the loop is left": {stored: 3},
	} {
		runLargeCall(t, name, func(c *largeCall) {
			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			client := c.Client(c)
			if end.hookPanics {
				var once sync.Once
				client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error {
					once.Do(func() { panic("in a hook") })
					return send()
				}))
			}
			input := func(yield func(batch.Pair) bool) {
				for i, key := range c.keys {
					if i == 3 {
						time.Sleep(time.Minute)
					}
					if i == 3 && end.cancels {
						cancel()
					}
					if !yield(batch.Pair{Key: key, Value: "v"}) {
						return
					}
					if i == 3 && end.inputPanics {
						panic("in the input")
					}
				}
			}
			var last error
			loop := func() {
				for _, last = range batch.MSetSeq(ctx, client, input, batch.WithWindow(2)) {
					if name == "the loop is left" {
						break
					}
				}
			}
			if end.hookPanics || end.inputPanics {
				require.Panics(c, loop)
			} else {
				loop()
			}
			require.Equal(c, end.cancels, errors.Is(last, context.Canceled))
			time.Sleep(time.Minute)
			require.Equal(c, end.stored, c.client.Exists(c.Context(), c.keys...).Val())
		})
	}
}
