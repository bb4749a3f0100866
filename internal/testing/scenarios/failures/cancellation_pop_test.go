//go:build integration

package failures_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

var (
	jobs  = harness.KeyOn(0, "list")
	blpop = clustertest.Selector{Command: "blpop"}
)

// pushAfter adds a job after d, without the client under test.
func pushAfter(c *harness.Cluster, d time.Duration) {
	c.Callers.Go(func() {
		time.Sleep(d)
		c.MustDo(c.Masters()[0], "rpush", jobs, "job")
	})
}

func TestCancelledPopEndsWithItsStep(t *testing.T) {
	key, other, stream := harness.KeyOn(0, "k"), harness.KeyOn(0, "other"), harness.KeyOn(0, "stream")
	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", protocol), func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client := c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol })
				require.NoError(c.T, client.XGroupCreateMkStream(c.Context(), stream, "g", "$").Err())
				calls := []func(context.Context) error{func(ctx context.Context) error {
					return client.Watch(ctx, func(tx *redis.Tx) error { return tx.BLPop(ctx, 0, key).Err() }, key)
				}}
				for _, args := range [][]any{
					{"blpop", key, 0}, {"brpop", key, 60}, {"blmove", key, other, "left", "left", 0}, {"brpoplpush", key, other, 0},
					{"blmpop", 0, 1, key, "left"}, {"bzpopmin", key, 0}, {"bzpopmax", key, 0}, {"bzmpop", 0, 1, key, "min"},
					{"xreadgroup", "group", "g", "me", "block", 0, "streams", stream, ">"},
				} {
					calls = append(calls, func(ctx context.Context) error { return client.Do(ctx, args...).Err() })
				}
				for i, call := range calls {
					late, err := cancelAfter(c, 2250*time.Millisecond, call)
					harness.RequireOutcome(c.T, err, context.Canceled, routing.NotExecuted)
					require.Equal(c.T, 750*time.Millisecond, late, "call %d", i)
					late, err = expireAfter(c, 2250*time.Millisecond, call)
					harness.RequireOutcome(c.T, err, context.DeadlineExceeded, routing.NotExecuted)
					require.Zero(c.T, late, "call %d", i)
				}
				require.Zero(c.T, client.Stats().Retries)
			})
		})
	}
}

func TestPopCostsOneCommandASecondOnlyIfItsContextCanEnd(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for ctx, want := range map[context.Context]int{context.Background(): 1, c.T.Context(): 10} {
			before, begun := len(c.Requests("blpop")), time.Now()
			cmd := c.Client.BLPop(ctx, 10*time.Second, jobs)
			require.Equal(c.T, redis.Nil, cmd.Err())
			require.Equal(c.T, 10*time.Second, time.Since(begun))
			require.Len(c.T, c.Requests("blpop"), before+want)
			require.EqualValues(c.T, 10, cmd.Args()[2], "the caller's command is unchanged")
		}
	})
}

func TestCancelledPopReturnsTheElementOfItsLastStep(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		pushAfter(c, 5900*time.Millisecond)
		_, err := cancelAfter(c, 5100*time.Millisecond, popFirst(c))
		require.NoError(c.T, err)
	})
}

func TestCommandsBehindAPopWaitForIt(t *testing.T) {
	pipeline := func(ctx context.Context, p redis.Pipeliner) []error {
		p.Incr(ctx, jobs+"before")
		p.BLPop(ctx, 0, jobs)
		p.Incr(ctx, jobs+"behind")
		cmds, _ := p.Exec(ctx)
		return errs(cmds)
	}
	harness.Embedded(t, func(c *harness.Cluster) {
		pushAfter(c, 3500*time.Millisecond)
		c.Callers.Go(func() {
			time.Sleep(3 * time.Second)
			require.Zero(c.T, c.MustDo(c.Masters()[0], "exists", jobs+"behind"))
		})
		require.Equal(c.T, make([]error, 3), pipeline(c.Context(), c.Client.Pipeline()))

		pushAfter(c, 3500*time.Millisecond)
		require.NoError(c.T, c.Client.Watch(c.Context(), func(tx *redis.Tx) error {
			require.Equal(c.T, make([]error, 3), pipeline(c.Context(), tx.Pipeline()))
			return nil
		}, jobs))

		pushAfter(c, 3500*time.Millisecond)
		_, _ = cancelAfter(c, 3200*time.Millisecond, func(ctx context.Context) error {
			require.Equal(c.T, make([]error, 3), pipeline(ctx, c.Client.Pipeline()), "a pipeline that has taken a job is finished")
			return nil
		})

		results := pipeline(c.Within(2500*time.Millisecond), c.Client.Pipeline())
		require.NoError(c.T, results[0])
		for _, err := range results[1:] {
			harness.RequireOutcome(c.T, err, context.DeadlineExceeded, routing.NotExecuted)
		}
		require.Equal(c.T, []string{"4", "3"}, []string{c.Value(jobs + "before"), c.Value(jobs + "behind")})
	})
}

func TestCancelledPipelineEndsOnEachNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var cmds []redis.Cmder
		late, _ := cancelAfter(c, 10500*time.Millisecond, func(ctx context.Context) (err error) {
			cmds, err = c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.BLPop(ctx, 2*time.Second, jobs)
				p.Get(ctx, harness.KeyOn(0, "missing"))
				for i := range 9 {
					p.BLPop(ctx, 0, harness.KeyOn(i%3, "list"))
				}
				return nil
			})
			return err
		})
		require.LessOrEqual(c.T, late, longPollTimeout)
		require.Equal(c.T, []error{redis.Nil, redis.Nil}, errs(cmds[:2]), "these had ended before")
		for _, err := range errs(cmds[2:]) {
			harness.RequireOutcome(c.T, err, context.Canceled, routing.NotExecuted)
		}
	})
}

func TestWaitingPopOutlastsWhatALongWaitWouldNotMeet(t *testing.T) {
	for _, refusal := range []string{
		harness.TryAgain, harness.Busy, "NOREPLICAS Not enough good replicas to write.", "OOM command not allowed when used memory > 'maxmemory'.",
	} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.Callers.Go(func() {
				time.Sleep(500 * time.Millisecond)
				fault := c.AnswerAll(blpop, refusal)
				time.Sleep(time.Minute)
				fault.Remove()
			})
			pushAfter(c, 70*time.Second)
			require.NoError(c.T, popFirst(c)(c.T.Context()), refusal)
			require.LessOrEqual(c.T, len(c.Requests("blpop")), 72)
		})
	}
}

func TestWaitingPopOutlastsAWritePause(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Callers.Go(func() {
			time.Sleep(500 * time.Millisecond)
			c.MustDo(c.Masters()[0], "client", "pause", 10_000, "write")
		})
		require.Equal(c.T, redis.Nil, c.Client.BLPop(c.Context(), 2*time.Second, jobs).Err())
	})
}

func TestPopWhoseReplyWasLostIsNotRepeated(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		time.AfterFunc(1500*time.Millisecond, func() { c.Network.CutBeforeReply("blpop") })
		require.Equal(c.T, routing.Unknown, routing.OutcomeOf(popFirst(c)(c.Context())))
		require.Len(c.T, c.Requests("blpop"), 3)
	})
}

func TestCancelledPopAtASilentNodeEndsWithUnknownOutcome(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		time.AfterFunc(100*time.Millisecond, func() { pauseFirst(c) })
		late, err := cancelAfter(c, 200*time.Millisecond, popFirst(c))
		harness.RequireOutcome(c.T, err, context.Canceled, routing.Unknown)
		require.Equal(c.T, longPollTimeout+longPollGrace+readTimeout-200*time.Millisecond, late)
		resumeAll(c)
		synctest.Wait()
		require.False(c.T, c.HasBlockedClient(c.Masters()[0]))
	})
}

func TestEndOfAPopsContextDoesNotRepeatWatch(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		runs := 0
		err := c.Client.Watch(c.Context(), func(tx *redis.Tx) error {
			runs++
			return tx.BLPop(c.Within(time.Second), 0, "empty").Err()
		}, "empty")
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		require.Equal(c.T, 1, runs)
	})
}

func TestOperatorCanEndAWaitingPop(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.Watch(c.Context(), func(tx *redis.Tx) error {
			id := tx.ClientID(c.Context()).Val()
			c.Callers.Go(func() {
				time.Sleep(2500 * time.Millisecond)
				c.MustDo(c.Masters()[0], "client", "unblock", id)
			})
			require.Equal(c.T, redis.Nil, tx.BLPop(c.Context(), 0, jobs).Err())
			return nil
		}, jobs))
	})
}

func TestRefusedPopKeepsItsTimeoutAndItsPlaceInThePipeline(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		time.AfterFunc(500*time.Millisecond, func() { c.AnswerAll(blpop, harness.TryAgain) })
		begun := time.Now()
		cmds, _ := c.Client.Pipelined(c.Context(), func(p redis.Pipeliner) error {
			p.BLPop(c.Context(), 3*time.Second, jobs)
			p.Incr(c.Context(), harness.KeyIn(harness.SlotOn(0)+1, "behind"))
			return nil
		})
		require.Equal(c.T, []error{redis.Nil, nil}, errs(cmds))
		require.Equal(c.T, 3*time.Second, time.Since(begun))
		require.Equal(c.T, time.Now(), c.Requests("behind")[0].At)
	})
}

func TestCancelledPipelineSkipsNoCommand(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		pushAfter(c, 900*time.Millisecond)
		_, _ = cancelAfter(c, 100*time.Millisecond, func(ctx context.Context) error {
			cmds, _ := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.BLPop(ctx, 0, jobs)
				p.BLPop(ctx, 0, jobs)
				p.Incr(ctx, jobs+"behind")
				return nil
			})
			require.NoError(c.T, cmds[0].Err())
			for _, err := range errs(cmds[1:]) {
				harness.RequireOutcome(c.T, err, context.Canceled, routing.NotExecuted)
			}
			return nil
		})
	})
}

func TestTimeoutOfAPopBeginsWithItsTurn(t *testing.T) {
	for _, block := range []time.Duration{0, time.Minute} {
		harness.Embedded(t, func(c *harness.Cluster) {
			ctx, stream, begun := c.Context(), jobs+"stream", time.Now()
			c.MustDo(c.Masters()[0], "xadd", stream, "*", "f", "v")
			cmds, _ := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.XRead(ctx, &redis.XReadArgs{Streams: []string{stream, "0"}, Block: block})
				p.BLPop(ctx, 2*time.Second, jobs)
				p.BLPop(ctx, 3*time.Second, jobs)
				return nil
			})
			require.Equal(c.T, []error{nil, redis.Nil, redis.Nil}, errs(cmds))
			require.Equal(c.T, 5*time.Second, time.Since(begun))
		})
	}
}

func TestShortPopsShareARoundTripAndNodesDoNotWaitForEachOther(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, ready := c.Context(), harness.KeyOn(1, "ready")
		for range 21 {
			c.MustDo(c.Masters()[1], "rpush", ready, "job")
		}
		require.NoError(c.T, c.Client.BLPop(ctx, 0, ready).Err()) // opens the connection
		c.SetLatency(10 * time.Millisecond)
		begun := time.Now()
		_, _ = c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.BLPop(ctx, 5*time.Second, jobs)
			for range 20 {
				p.Do(ctx, "blpop", ready, 0.1)
			}
			p.Incr(ctx, ready+"behind")
			return nil
		})
		require.Less(c.T, c.Requests("behind")[0].At.Sub(begun), 40*time.Millisecond)
	})
}

func TestConnectingDoesNotLengthenTheDeadlineOfAPop(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) {
			o.Addrs = c.Masters()[1:2]
			o.OnConnect = func(context.Context, *redis.Conn) error { time.Sleep(800 * time.Millisecond); return nil }
		})
		late, err := expireAfter(c, time.Second, func(ctx context.Context) error { return client.BLPop(ctx, 0, jobs).Err() })
		harness.RequireOutcome(c.T, err, context.DeadlineExceeded, routing.NotExecuted)
		require.Zero(c.T, late)
	})
}

func TestSlotThatMovesLetsNothingOvertakeAWaitingPop(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, result, to := c.Context(), jobs+"result", c.Masters()[1]
		require.NoError(c.T, c.Client.Set(ctx, result, "old", 0).Err())
		c.Callers.Go(func() {
			time.Sleep(500 * time.Millisecond)
			assert.NoError(c.T, c.Faults.BeginMigration(ctx, harness.SlotOn(0), to))
			time.Sleep(3 * time.Second)
			assert.NoError(c.T, c.Client.Set(ctx, result, "new", 0).Err())
			assert.NoError(c.T, c.Client.RPush(ctx, jobs, "job").Err())
			_, err := c.Faults.MoveKeys(ctx, harness.SlotOn(0), 10)
			assert.NoError(c.T, errors.Join(err, c.Faults.FinishMigration(ctx, harness.SlotOn(0))))
		})
		p := c.Client.Pipeline()
		p.BLPop(ctx, 10*time.Second, jobs)
		got := p.GetDel(ctx, result)
		_, err := p.Exec(ctx)
		require.NoError(c.T, err)
		require.Equal(c.T, "new", got.Val())
	})
}

func TestRedirectDoesNotUseUpTheTimeoutsOfAPipeline(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.MoveSlot(harness.SlotOn(0), c.Masters()[1])
		ctx, begun := c.Context(), time.Now()
		_, err := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.BLPop(ctx, 5*time.Second, jobs)
			p.BLPop(ctx, 5*time.Second, jobs)
			return nil
		})
		require.Equal(c.T, redis.Nil, err)
		require.InDelta(c.T, 10, time.Since(begun).Seconds(), 0.1)
	})
}

func TestWaitingPopOutlastsFailedDialsOfOthers(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.StartCall(popFirst(c))
		c.Network.Refuse(c.Masters()[0], 1000)
		require.Error(c.T, c.Client.Incr(c.Within(8*time.Second), jobs+"n").Err())
		pushAfter(c, 0)
	})
}

func TestPopBeforeWaitBlocksAndFollowsItsSlot(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, to := c.Context(), c.Masters()[1]
		c.Callers.Go(func() {
			time.Sleep(1500 * time.Millisecond)
			assert.NoError(c.T, c.Migrate(ctx, harness.SlotOn(0), to))
			time.Sleep(2 * time.Second)
			c.MustDo(to, "rpush", jobs, "job")
		})
		p := c.Client.Pipeline()
		job := p.BLMove(ctx, jobs, jobs+"taken", "left", "left", 10*time.Second)
		p.Do(ctx, "wait", 0, 100)
		_, err := p.Exec(ctx)
		require.NoError(c.T, err)
		require.Equal(c.T, "job", job.Val())
	})
}
