package batch_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// A largeCall has a cluster in virtual time, and keys that take many rounds with the option `small`.
type largeCall struct {
	*testing.T
	*clustertest.Cluster
	client *slotmesh.Client
	keys   []string
	master map[string]string // by key
}

var small = batch.WithLimits(batch.Limits{Keys: 10})

func runLargeCall(t *testing.T, name string, test func(c *largeCall)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			cluster := clustertest.Start(t, clustertest.Config{InMemory: true})
			c := &largeCall{T: t, Cluster: cluster, client: cluster.Client(t), master: make(map[string]string)}
			require.NoError(t, c.client.Ready(t.Context()))
			for i := range 200 {
				key := fmt.Sprint("key", i)
				c.keys, c.master[key] = append(c.keys, key), c.client.SlotMap().Master(hashtag.Slot(key))
			}
			test(c)
		})
	})
}

func (c *largeCall) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.Context(), d)
	c.Cleanup(cancel)
	return ctx
}

// increments returns three INCRs for each key.
func (c *largeCall) increments() (cmds []redis.Cmder) {
	for i := range 3 * len(c.keys) {
		cmds = append(cmds, redis.NewIntCmd(c.Context(), "incr", c.keys[i%len(c.keys)]))
	}
	return cmds
}

// requireOnlyFailed checks that the keys of one master have failed, and no others.
func (c *largeCall) requireOnlyFailed(addr string, got keyOutcomes) {
	require.NotZero(c, got.Len())
	for i := range got.Len() {
		require.Equal(c, c.master[got.Key(i)] == addr, got.Err(i) != nil, "key %d: %v", i, got.Err(i))
	}
}

// pipelineHook is a redis.Hook for pipelines. It must call `send`.
type pipelineHook func(cmds []redis.Cmder, send func() error) error

func (pipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h pipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h(cmds, func() error { return next(ctx, cmds) })
	}
}

func TestHungMasterHoldsUpNoOtherNode(t *testing.T) {
	for name, prepare := range map[string]func(*largeCall) batch.Option{
		"all nodes at once": func(*largeCall) batch.Option { return small },
		"two nodes at once": func(*largeCall) batch.Option { return batch.WithLimits(batch.Limits{Keys: 10, Nodes: 2}) },
		"hook": func(c *largeCall) batch.Option {
			c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error { return send() }))
			return small
		},
		"client without a slot map": func(c *largeCall) batch.Option {
			c.client = c.Client(c.T)
			return small
		},
	} {
		runLargeCall(t, name, func(c *largeCall) {
			limits, hung := prepare(c), c.Masters()[0]
			for _, command := range []string{"get", "incr"} { // it accepts a new client, and hangs during the call
				c.Cleanup(c.Hold(clustertest.Selector{Addr: hung, Command: command}).Release)
			}
			values, _ := batch.MGet(c.within(2*time.Second), c.client, c.keys, limits)
			c.requireOnlyFailed(hung, values)

			cmds := c.increments()
			done, _ := batch.Do(c.within(2*time.Second), c.client, cmds, limits)
			c.requireOnlyFailed(hung, done)
			for i, cmd := range cmds {
				if cmd.Err() == nil {
					require.EqualValues(c, 1+i/len(c.keys), cmd.(*redis.IntCmd).Val())
				}
			}
		})
	}
}

func TestNodeThatRecoversGetsItsKeysWhileAnotherHangs(t *testing.T) {
	runLargeCall(t, "loading", func(c *largeCall) {
		hung := c.Masters()[0]
		require.NoError(c, c.Pause(hung))
		loading := c.Fault(clustertest.Fault{
			Match: clustertest.Selector{Addr: c.Masters()[1], Command: "set"}, Count: -1,
			Kind: clustertest.Answer, Reply: "-LOADING Redis is loading the dataset in memory\r\n",
		})
		time.AfterFunc(1500*time.Millisecond, loading.Remove)
		var pairs []batch.Pair
		for _, key := range append(c.keys, c.keys...) { // the first pair of each key shares the outcome of the second
			pairs = append(pairs, batch.Pair{Key: key})
		}
		done, _ := batch.MSet(c.within(2900*time.Millisecond), c.client, pairs, small)
		c.requireOnlyFailed(hung, done)
	})
}

func TestLargeCallOfANewClientWaitsOnceForTheSlotMap(t *testing.T) {
	runLargeCall(t, "no seed answers", func(c *largeCall) {
		for _, addr := range c.Masters() {
			require.NoError(c, c.Kill(addr))
		}
		begun := time.Now()
		values, err := batch.MGet(c.Context(), c.Client(c.T), c.keys, small)
		require.ErrorContains(c, err, "connection refused")
		require.Equal(c, routing.NotExecuted, routing.OutcomeOf(err))
		require.Error(c, values.Err(len(c.keys)-1))
		require.Equal(c, 4*time.Second, time.Since(begun))
	})
}

func TestLargeCallKeepsItsLimitsAndTakesThePlannedRoundTrips(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	for nodes := 1; nodes <= 3; nodes++ {
		runLargeCall(t, fmt.Sprint(nodes, " nodes"), func(c *largeCall) {
			limits := batch.WithLimits(batch.Limits{Keys: 10, Nodes: nodes})
			_, err := batch.Exists(c.Context(), c.client, c.keys) // opens the connections
			require.NoError(c, err)
			var busy sync.Map
			var running atomic.Int32
			c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
				keys := argTexts(cmds[0])[1:]
				assert.LessOrEqual(c, len(keys), 10)
				assert.LessOrEqual(c, running.Add(1), int32(nodes))
				_, isBusy := busy.Swap(c.master[keys[0]], true)
				assert.False(c, isBusy, "a node has two pipelines at once")
				time.Sleep(roundTrip)
				defer running.Add(-1)
				defer busy.Delete(c.master[keys[0]])
				return send()
			}))
			begun := time.Now()
			_, err = batch.Exists(c.Context(), c.client, c.keys, limits)
			require.NoError(c, err)
			require.EqualValues(c, batch.NewPlan(c.client.SlotMap(), c.keys, limits).Waits(batch.Parallel), time.Since(begun)/roundTrip)
		})
	}
}

func TestNoPartIsSentWhileProgressIsReported(t *testing.T) {
	runLargeCall(t, "slow callback", func(c *largeCall) {
		var sent atomic.Int32
		c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error {
			sent.Add(1)
			return send()
		}))
		var last batch.Progress
		_, err := batch.MGet(c.Context(), c.client, c.keys, small, batch.WithProgress(func(p batch.Progress) {
			require.Greater(c, p.Done, last.Done)
			last = p
			synctest.Wait()
			before := sent.Load()
			time.Sleep(time.Second)
			require.Equal(c, before, sent.Load())
		}))
		require.NoError(c, err)
		require.Equal(c, batch.Progress{Done: len(c.keys), Total: len(c.keys)}, last)
	})
}

func TestLargeCallThatIsCancelledHalfwayReportsTrueOutcomes(t *testing.T) {
	runLargeCall(t, "del", func(c *largeCall) {
		for _, key := range c.keys {
			require.NoError(c, c.Set(c.Context(), key, "v"))
		}
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		done, err := batch.Del(ctx, c.client, c.keys, small, batch.WithProgress(func(p batch.Progress) {
			if p.Done >= p.Total/2 {
				cancel()
			}
		}))
		require.ErrorIs(c, err, context.Canceled)
		for i, key := range c.keys {
			if outcome := done.Outcome(i); outcome != routing.Unknown {
				require.Equal(c, outcome == routing.NotExecuted, c.client.Exists(c.Context(), key).Val() == 1, key)
			}
		}
	})
}

func TestPanicReachesTheCallerAfterAllRoundsHaveEnded(t *testing.T) {
	errPanic := errors.New("a bug")
	for name, test := range map[string]struct {
		inHook, inProgress func()
		recovered          any
	}{
		"hook":           {inHook: func() { panic(errPanic) }, recovered: errPanic},
		"Goexit in hook": {inHook: runtime.Goexit},
		"progress":       {inProgress: func() { panic(errPanic) }, recovered: errPanic},
	} {
		runLargeCall(t, name, func(c *largeCall) {
			require.NoError(c, c.Pause(c.Masters()[0]))
			var running atomic.Int32
			c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
				running.Add(1)
				defer running.Add(-1)
				if test.inHook != nil && c.master[argTexts(cmds[0])[1]] == c.Masters()[1] {
					time.Sleep(time.Millisecond)
					test.inHook()
				}
				return send()
			}))
			begun, recovered := time.Now(), make(chan any)
			go func() {
				defer func() { recovered <- recover() }()
				_, _ = batch.MGet(c.Context(), c.client, c.keys, small, batch.WithProgress(func(batch.Progress) {
					if test.inProgress != nil {
						test.inProgress()
					}
				}))
				c.Error("the call has returned")
			}()
			require.Equal(c, test.recovered, <-recovered)
			require.Zero(c, running.Load())
			require.Less(c, time.Since(begun), 6*time.Second, "the round for the hung master ends with the read timeout")
		})
	}
	runLargeCall(t, "progress without hooks", func(c *largeCall) {
		require.NoError(c, c.Pause(c.Masters()[0]))
		begun := time.Now()
		require.PanicsWithValue(c, errPanic, func() {
			_, _ = batch.MGet(c.Context(), c.client, c.keys, small, batch.WithProgress(func(batch.Progress) { panic(errPanic) }))
		})
		require.Less(c, time.Since(begun), time.Second, "the round for the hung master is cancelled")
	})
}

// With a hook, a round within one slot is one command, as without it. It still does not wait for a moving slot.
func TestRoundWithinOneSlotIsOneCommandBehindAHook(t *testing.T) {
	for name, cache := range map[string]*slotmesh.CacheOptions{"no cache": nil, "cache": {}} {
		runLargeCall(t, name, func(c *largeCall) {
			client := c.Client(c.T, func(o *slotmesh.Options) { o.Cache = cache })
			client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error { return send() }))
			var keys []string
			for i := range 20 {
				keys = append(keys, fmt.Sprint("{a}", i), fmt.Sprint("{b}", i))
			}
			for _, key := range keys {
				require.NoError(c, client.Set(c.Context(), key, "v", 0).Err())
			}
			before := client.Stats().Commands
			_, err := batch.Exists(c.Context(), client, keys, small)
			require.NoError(c, err)
			require.EqualValues(c, 4, client.Stats().Commands-before)

			require.NoError(c, c.BeginMigration(c.Context(), hashtag.Slot("a"), c.Masters()[1]))
			_, err = c.MoveKeys(c.Context(), hashtag.Slot("a"), 7)
			require.NoError(c, err)
			values, err := batch.MGet(c.Context(), client, keys, small)
			require.NoError(c, err)
			require.Len(c, values.Map(), len(keys))
			deleted, err := batch.Del(c.Context(), client, keys, small)
			require.NoError(c, err)
			require.EqualValues(c, len(keys), deleted.Count())
		})
	}
}

func TestLargeCallTakesOnePlaceAmongTheWaitingCalls(t *testing.T) {
	runLargeCall(t, "two masters are down", func(c *largeCall) {
		client := c.Client(c.T, func(o *slotmesh.Options) { o.Limits.Waiting = 1 })
		require.NoError(c, client.Ready(c.within(time.Second)))
		for _, addr := range c.Masters()[:2] {
			require.NoError(c, c.Kill(addr))
			time.AfterFunc(3*time.Second, func() { _ = c.RestartWithData(c.T.Context(), addr) })
		}
		_, err := batch.MGet(c.within(time.Minute), client, c.keys, small)
		require.NoError(c, err)
		require.Zero(c, client.Stats().Waiting)
	})
}
