//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func requireJob(c *harness.Cluster, want string) func(any, error) {
	return func(job any, err error) {
		assert.NoError(c.T, err)
		assert.Equal(c.T, want, job)
	}
}

// stallFirst lets the first master stand still for d.
func stallFirst(c *harness.Cluster, d time.Duration) {
	time.AfterFunc(d, c.PauseNodes(c.Masters()[0]))
}

func TestCloseLosesNoElementOfAWaitingPopOfANodeClient(t *testing.T) {
	for name, writeGrace := range map[string]time.Duration{"default": 0, "no WriteGrace": -1} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client := c.Connect(c.Direct, func(o *slotmesh.Options) { o.WriteGrace = writeGrace })
				node := masterOfJobs(c, client)
				c.Callers.Go(func() {
					assert.Equal(c.T, []string{jobsKey, "job"}, node.BLPop(context.Background(), 0, jobsKey).Val())
				})
				time.Sleep(time.Minute + longPollTimeout/4)
				c.Callers.Go(func() {
					time.Sleep(longPollTimeout / 4)
					assert.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, "job").Err())
				})
				require.NoError(c.T, client.Close())
				c.Callers.Wait()
			})
		})
	}
}

func masterOfJobs(c *harness.Cluster, client *slotmesh.Client) *redis.Client {
	node, err := client.MasterForKey(c.Context(), jobsKey)
	require.NoError(c.T, err)
	require.NoError(c.T, node.Ping(c.Context()).Err())
	return node
}

func TestBlockingPopOfANodeClientEnds(t *testing.T) {
	const after = 2500 * time.Millisecond
	for name, test := range map[string]struct {
		timeout time.Duration
		end     func(c *harness.Cluster, cancel func())
		takes   time.Duration
		want    error
	}{
		"timeout": {timeout: 20 * time.Second, end: func(*harness.Cluster, func()) {}, takes: 20 * time.Second, want: redis.Nil},
		"cancel":  {end: func(_ *harness.Cluster, cancel func()) { cancel() }, takes: 3 * time.Second, want: context.Canceled},
		"Close":   {end: func(c *harness.Cluster, _ func()) { _ = c.Client.Close() }, takes: 3 * time.Second, want: redis.ErrClosed},
		"Close at a silent node": {takes: after + longPollTimeout + readTimeout, end: func(c *harness.Cluster, _ func()) {
			c.PauseNodes(c.Masters()[0])
			_ = c.Client.Close()
		}, want: net.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				node := masterOfJobs(c, c.Client)
				ctx, cancel := context.WithCancel(c.Context())
				defer cancel()
				c.Callers.Go(func() {
					time.Sleep(after)
					test.end(c, cancel)
				})
				began := time.Now()
				pop := node.BLPop(ctx, test.timeout, jobsKey)
				require.ErrorIs(c.T, pop.Err(), test.want)
				require.InDelta(c.T, test.takes, time.Since(began), float64(300*time.Millisecond))
				require.EqualValues(c.T, test.timeout/time.Second, pop.Args()[2], "the command keeps its arguments")
				c.Callers.Wait()
			})
		})
	}
}

func TestLongPollsOfANodeClientPassAHookThatChangesKeys(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		node := masterOfJobs(c, c.Client)
		node.AddHook(suffixHook{})
		c.Callers.Go(func() {
			time.Sleep(5500 * time.Millisecond)
			assert.NoError(c.T, c.Client.RPush(c.Context(), jobsKey+":app", "job").Err())
		})
		require.Equal(c.T, []string{jobsKey + ":app", "job"}, node.BLPop(c.Context(), time.Minute, jobsKey).Val())
		c.Callers.Wait()
	})
}

// A suffixHook changes the key of BLPOP in place.
type suffixHook struct{}

func (suffixHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (suffixHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "blpop" {
			cmd.Args()[1] = fmt.Sprint(cmd.Args()[1], ":app")
		}
		return next(ctx, cmd)
	}
}

func (suffixHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func TestCloseWaitsForAScriptThatHasReturnedOnlyNumbers(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		digest := unseen(c, "return redis.call('lpop', KEYS[1]) or -1")
		take := func() (any, error) { return c.Client.EvalSha(c.Context(), digest, []string{jobsKey}).Result() }
		empty, err := take()
		require.NoError(c.T, err)
		require.EqualValues(c.T, -1, empty)
		require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, "job").Err())
		stallFirst(c, time.Second)
		c.Callers.Go(func() { requireJob(c, "job")(take()) })
		synctest.Wait()
		require.NoError(c.T, c.Client.Close())
	})
}

func TestCloseEndsPopsWithinItsLimits(t *testing.T) {
	for name, test := range map[string]struct {
		cancellable, silent bool
		takes               time.Duration
		want                slotmesh.Outcome
	}{
		"long poll":               {cancellable: true, takes: longPollTimeout, want: slotmesh.NotExecuted},
		"one request":             {want: slotmesh.Unknown},
		"long poll, silent nodes": {cancellable: true, silent: true, takes: longPollTimeout + longPollGrace + readTimeout, want: slotmesh.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				ctx, client := context.Background(), c.Connect(c.Direct)
				if test.cancellable {
					ctx = c.Context()
				}
				for i := range 3 {
					c.Callers.Go(func() {
						harness.RequireOutcome(c.T, client.BLPop(ctx, 0, harness.KeyOn(i, "empty")).Err(), slotmesh.ErrClosed, test.want)
					})
				}
				synctest.Wait()
				if test.silent {
					c.PauseNodes(c.Masters()...)
				}
				began := time.Now()
				require.NoError(c.T, client.Close())
				require.InDelta(c.T, test.takes, time.Since(began), float64(100*time.Millisecond))
			})
		})
	}
}

// Only the caller can know whether a script may run twice, unless its source shows a pop.
func TestIdempotentRepeatsAScriptThatMayRemoveData(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const resetOnce = "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], 'new') return old or 'none'"
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "eval"}, Kind: clustertest.ResetReply})
		requireJob(c, "new")(c.Client.Eval(slotmesh.Idempotent(c.Context()), resetOnce, []string{counterKey}).Result())
	})
}

// unseen loads a script past the client, as another process of a fleet does, and returns its digest.
func unseen(c *harness.Cluster, source string) string {
	digest, err := c.Connect().ScriptLoad(c.Context(), source).Result()
	require.NoError(c.T, err)
	return digest
}

func TestReplyZeroDoesNotShowThatAScriptTakesNothing(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		digest := unseen(c, "return redis.call('lpop', KEYS[1]) or 0")
		require.EqualValues(c.T, 0, c.Client.EvalSha(c.Context(), digest, []string{jobsKey}).Val())
		require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, "job").Err())
		stallFirst(c, time.Second)
		requireJob(c, "job")(c.Client.EvalSha(c.Within(250*time.Millisecond), digest, []string{jobsKey}).Result())
	})
}

func TestCloseWaitsForNoScriptThatKeepsItsData(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		touch := redis.NewScript("redis.call('expire', KEYS[1], 60) return redis.call('get', KEYS[1]) or 'none'")
		require.NoError(c.T, touch.Run(c.Context(), c.Client, []string{counterKey}).Err())
		node := masterOfJobs(c, c.Client)
		c.PauseNodes(c.Masters()[0])
		for _, via := range []redis.Scripter{c.Client, node} {
			c.Callers.Go(func() { assert.Error(c.T, touch.Run(c.Context(), via, []string{counterKey}).Err()) })
		}
		synctest.Wait()
		began := time.Now()
		require.NoError(c.T, c.Client.Close())
		require.Zero(c.T, time.Since(began))
		c.Callers.Wait()
	})
}

func TestWithWriteGraceSetsTheWaitOfOneCall(t *testing.T) {
	const deadline = 250 * time.Millisecond
	for name, call := range map[string]func(context.Context, redis.Cmdable) error{
		"write":        func(ctx context.Context, c redis.Cmdable) error { return c.Incr(ctx, counterKey).Err() },
		"pop":          func(ctx context.Context, c redis.Cmdable) error { return c.LPop(ctx, jobsKey).Err() },
		"blocking pop": func(ctx context.Context, c redis.Cmdable) error { return c.BLPop(ctx, 0, jobsKey).Err() },
	} {
		for _, grace := range []time.Duration{-1, 0, 20 * time.Millisecond, 2 * time.Second} {
			t.Run(fmt.Sprint(name, "/", grace), func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					for _, client := range []redis.Cmdable{c.Connect(c.Direct), clusterClient(c, true), masterOfJobs(c, c.Client)} {
						require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, "job").Err())
						require.NoError(c.T, call(c.Context(), client))
						resume, began := c.PauseNodes(c.Masters()[0]), time.Now()
						require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(call(slotmesh.WithWriteGrace(c.Within(deadline), grace), client)))
						require.InDelta(c.T, deadline+max(0, grace), time.Since(began), float64(10*time.Millisecond))
						resume()
						time.Sleep(2 * time.Second)
					}
				})
			})
		}
	}
}

func TestOnlyPopsOutlastTheirDeadlines(t *testing.T) {
	const deadline = 250 * time.Millisecond
	key, other := harness.KeyOn(0, "n"), harness.KeyOn(0, "other")
	script := func(source string) func(context.Context, *slotmesh.Client) error {
		return func(ctx context.Context, c *slotmesh.Client) error { return c.Eval(ctx, source, []string{key}).Err() }
	}
	lpop := func(ctx context.Context, c *slotmesh.Client) error { return c.LPop(ctx, jobsKey).Err() }
	for name, test := range map[string]struct {
		call    func(context.Context, *slotmesh.Client) error
		connect func(c *harness.Cluster) *slotmesh.Client
		takes   time.Duration
	}{
		"counter":                    {call: script(harness.IncrementScript), takes: deadline + writeGrace},
		"rate limiter":               {call: script("redis.call('set', KEYS[1], redis.call('get', KEYS[1]) or 1) return {1, 9, '0.5'}"), takes: deadline + writeGrace},
		"script that keeps its data": {call: script("redis.call('expire', KEYS[1], 9) return redis.call('get', KEYS[1]) or 'none'"), takes: deadline + writeGrace},
		"read and delete of another key": {takes: deadline + writeGrace, call: func(ctx context.Context, c *slotmesh.Client) error {
			_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error { p.HGetAll(ctx, key); return p.Del(ctx, other).Err() })
			return err
		}},
		"pop":                        {call: lpop, takes: readTimeout},
		"pop without a read timeout": {lpop, func(c *harness.Cluster) *slotmesh.Client { return c.Connect(harness.NoReadTimeout) }, deadline + readTimeout},
		"ContextTimeoutEnabled":      {lpop, func(c *harness.Cluster) *slotmesh.Client { return clusterClient(c, true) }, deadline},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client := c.Client
				if test.connect != nil {
					client = test.connect(c)
				}
				require.NoError(c.T, client.RPush(c.Context(), jobsKey, "job").Err())
				require.NoError(c.T, test.call(c.Context(), client))
				c.PauseNodes(c.Masters()[0])
				began := time.Now()
				require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(test.call(c.Within(deadline), client)))
				require.InDelta(c.T, test.takes, time.Since(began), float64(10*time.Millisecond))
			})
		})
	}
}

func TestCancelledPipelineWaitsOnlyUntilItsPopHasItsReply(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, "job").Err())
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "lpop"}, Delay: time.Second})
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Delay: 3 * time.Second})
		ctx, p, began := c.Within(time.Millisecond), c.Client.Pipeline(), time.Now()
		job, count := p.LPop(ctx, jobsKey), p.Incr(ctx, harness.KeyOn(0, "n"))
		_, _ = p.Exec(ctx)
		require.Less(c.T, time.Since(began), 1200*time.Millisecond)
		require.Equal(c.T, "job", job.Val())
		harness.RequireOutcome(c.T, count.Err(), context.DeadlineExceeded, slotmesh.Unknown)
	})
}

func TestBlockingPopBeforeWaitBlocks(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, p := c.Context(), c.Client.Pipeline()
		c.Callers.Go(func() {
			time.Sleep(2 * time.Second)
			assert.NoError(c.T, c.Client.RPush(ctx, jobsKey, "job").Err())
		})
		p.Set(ctx, harness.KeyOn(0, "state"), "idle", 0)
		job := p.BLPop(ctx, 5*time.Second, jobsKey)
		p.Do(ctx, "wait", 0, 10)
		_, err := p.Exec(ctx)
		require.NoError(c.T, err)
		require.Equal(c.T, []string{jobsKey, "job"}, job.Val())
	})
}
