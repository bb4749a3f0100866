package failures_test

import (
	"context"
	"fmt"
	"net"
	"strings"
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

var jobsKey = harness.KeyOn(0, "jobs")

// A taking is a way to remove the first job of jobsKey.
type taking func(ctx context.Context, c redis.Cmdable) (job any, err error)

func rangeAndTrim(ctx context.Context, p redis.Pipeliner) (any, error) {
	first := p.LIndex(ctx, jobsKey, 0)
	p.LTrim(ctx, jobsKey, 1, -1)
	_, err := p.Exec(ctx)
	return first.Val(), err
}

var takings = map[string]taking{
	"LPOP": func(ctx context.Context, c redis.Cmdable) (any, error) { return c.LPop(ctx, jobsKey).Result() },
	"BLMOVE": func(ctx context.Context, c redis.Cmdable) (any, error) {
		return c.BLMove(ctx, jobsKey, harness.KeyOn(0, "taken"), "left", "left", 0).Result()
	},
	"pop in a transaction": func(ctx context.Context, c redis.Cmdable) (any, error) {
		p := c.TxPipeline()
		job := p.LPop(ctx, jobsKey)
		p.Incr(ctx, harness.KeyOn(0, "count"))
		_, err := p.Exec(ctx)
		return job.Val(), err
	},
	"read and trim in a transaction": func(ctx context.Context, c redis.Cmdable) (any, error) { return rangeAndTrim(ctx, c.TxPipeline()) },
	"read and trim in a pipeline":    func(ctx context.Context, c redis.Cmdable) (any, error) { return rangeAndTrim(ctx, c.Pipeline()) },
	"script": func(ctx context.Context, c redis.Cmdable) (any, error) {
		return c.Eval(ctx, "return redis.call('lpop', KEYS[1])", []string{jobsKey}).Result()
	},
}

// withJobs runs a test for each taking. That has taken the job "1", and the next one is "2".
func withJobs(t *testing.T, test func(c *harness.Cluster, take taking)) {
	for name, take := range takings {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, 1, 2, 3).Err())
				requireJob(c, "1")(take(c.Context(), c.Client))
				test(c, take)
			})
		})
	}
}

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

func TestPopOutlastsItsDeadlineWhileItsNodeStalls(t *testing.T) {
	withJobs(t, func(c *harness.Cluster, take taking) {
		stallFirst(c, 3*time.Second)
		requireJob(c, "2")(take(c.Within(250*time.Millisecond), c.Client))
	})
}

func TestPopThroughABridgeOutlastsItsDeadline(t *testing.T) {
	withJobs(t, func(c *harness.Cluster, take taking) {
		bridge := redis.NewClient(c.Client.RedisOptions())
		defer bridge.Close()
		stallFirst(c, 3*time.Second)
		requireJob(c, "2")(take(c.Within(250*time.Millisecond), bridge))
	})
}

func TestPopOfANodeClientOutlastsItsDeadline(t *testing.T) {
	withJobs(t, func(c *harness.Cluster, take taking) {
		node, err := c.Client.MasterForKey(c.Context(), jobsKey)
		require.NoError(c.T, err)
		require.NoError(c.T, node.Ping(c.Context()).Err())
		stallFirst(c, 2*time.Second)
		requireJob(c, "2")(take(c.Within(250*time.Millisecond), node))
	})
}

func TestCloseWaitsForTheReplyToAPop(t *testing.T) {
	withJobs(t, func(c *harness.Cluster, take taking) {
		stallFirst(c, time.Second)
		c.Callers.Go(func() { requireJob(c, "2")(take(c.Context(), c.Client)) })
		synctest.Wait()
		c.Callers.Go(func() {
			began := time.Now()
			assert.ErrorIs(c.T, c.Client.GetEx(c.Context(), harness.KeyOn(0, "k"), time.Hour).Err(), slotmesh.ErrClosed)
			assert.Zero(c.T, time.Since(began), "another call does not wait")
		})
		synctest.Wait()
		require.NoError(c.T, c.Client.Close())
	})
}

func TestCloseWaitsForThePopOfANodeClient(t *testing.T) {
	withJobs(t, func(c *harness.Cluster, take taking) {
		node, err := c.Client.MasterForKey(c.Context(), jobsKey)
		require.NoError(c.T, err)
		require.NoError(c.T, node.Ping(c.Context()).Err())
		stallFirst(c, time.Second)
		c.Callers.Go(func() {
			requireJob(c, "2")(take(c.Context(), node))
			_, err := take(c.Context(), node)
			assert.ErrorIs(c.T, err, redis.ErrClosed)
		})
		synctest.Wait()
		require.NoError(c.T, c.Client.Close())
		c.Callers.Wait()
	})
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
		take := func() (any, error) {
			return c.Client.Eval(c.Context(), "return redis.call('lpop', KEYS[1]) or 0", []string{jobsKey}).Result()
		}
		empty, err := take()
		require.NoError(c.T, err)
		require.EqualValues(c.T, 0, empty)
		require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, "job").Err())
		stallFirst(c, time.Second)
		c.Callers.Go(func() { requireJob(c, "job")(take()) })
		synctest.Wait()
		require.NoError(c.T, c.Client.Close())
	})
}

func TestTransactionThatClaimsDataOutlastsItsDeadline(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.ZAdd(c.Context(), jobsKey, redis.Z{Member: "job"}).Err())
		ctx := c.Within(250 * time.Millisecond)
		require.NoError(c.T, c.Client.Watch(ctx, func(tx *redis.Tx) error {
			due := tx.ZRange(ctx, jobsKey, 0, 0).Val()
			stallFirst(c, time.Second)
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.ZRem(ctx, jobsKey, due[0]).Err() })
			return err
		}, jobsKey))

		counter := harness.KeyOn(0, "counter")
		require.NoError(c.T, c.Client.Set(c.Context(), counter, 7, 0).Err())
		stallFirst(c, time.Second)
		ctx, p := c.Within(250*time.Millisecond), c.Client.TxPipeline()
		count := p.Get(ctx, counter)
		p.Set(ctx, counter, 0, 0)
		_, err := p.Exec(ctx)
		requireJob(c, "7")(count.Val(), err)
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

func TestIdempotentHidesNoLostPop(t *testing.T) {
	withJobs(t, func(c *harness.Cluster, take taking) {
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Key: jobsKey}, Kind: clustertest.ResetReply})
		job, err := take(slotmesh.Idempotent(c.Context()), c.Client)
		if strings.Contains(c.T.Name(), "script") {
			requireJob(c, "3")(job, err) // only the caller can know whether a script may run twice
		} else {
			require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(err), "%v", err)
		}
	})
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
		"counter":      {call: script(harness.IncrementScript), takes: deadline + writeGrace},
		"rate limiter": {call: script("return {1, 9, '0.5'}"), takes: deadline + writeGrace},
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
