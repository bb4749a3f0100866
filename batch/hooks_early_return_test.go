package batch_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

// aroundPipeline is a hook that can replace the context and the commands of a pipeline.
type aroundPipeline func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error

func (aroundPipeline) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (aroundPipeline) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (h aroundPipeline) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return h(ctx, cmds, next) }
}

var errHook = errors.New("the hook has timed out")

func TestRetryRepeatsNoWriteOfAHookThatReturnsEarly(t *testing.T) {
	for name, replace := range map[string]func(context.Context, []redis.Cmder) (context.Context, []redis.Cmder){
		"nothing": func(ctx context.Context, cmds []redis.Cmder) (context.Context, []redis.Cmder) { return ctx, cmds },
		"the context": func(_ context.Context, cmds []redis.Cmder) (context.Context, []redis.Cmder) {
			return context.Background(), cmds
		},
		"the commands": func(ctx context.Context, cmds []redis.Cmder) (context.Context, []redis.Cmder) {
			return ctx, []redis.Cmder{redis.NewIntCmd(ctx, slices.Clone(cmds[0].Args())...)}
		},
	} {
		for heldFor, want := range map[time.Duration]routing.Outcome{0: routing.Unknown, time.Minute: routing.NotExecuted} {
			runLargeCall(t, fmt.Sprintf("replaces %s, held for %v", name, heldFor), func(c *largeCall) {
				require.NoError(c, c.client.Set(c.Context(), "n", 0, 0).Err())
				c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Delay: 2 * time.Second})
				isFirst := true
				c.client.AddHook(aroundPipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
					if !isFirst {
						return next(ctx, cmds)
					}
					isFirst = false
					ctx, cmds = replace(ctx, cmds)
					time.AfterFunc(heldFor, func() { _ = next(ctx, cmds) })
					time.Sleep(time.Second)
					return errHook
				}))
				done, err := batch.Do(c.Context(), c.client, []redis.Cmder{redis.NewIntCmd(c.Context(), "incr", "n")})
				require.ErrorIs(c, err, errHook)
				require.Equal(c, want, done.Outcome(0))
				require.Equal(c, want == routing.NotExecuted, done.Retry(c.Context(), c.client) == nil)
				time.Sleep(2 * time.Minute)
				require.Equal(c, "1", c.client.Get(c.Context(), "n").Val())
			})
		}
	}
}

func TestHookThatRefusesABatchCanSendCommandsOfItsOwn(t *testing.T) {
	runLargeCall(t, "audit", func(c *largeCall) {
		c.client.AddHook(aroundPipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			c.client.Incr(ctx, "refusals")
			time.AfterFunc(time.Second, func() { c.client.Incr(ctx, "refusals") })
			return errHook
		}))
		done, _ := batch.Del(c.Context(), c.client, []string{"a"})
		require.Equal(c, routing.NotExecuted, done.Outcome(0))
		time.Sleep(2 * time.Second)
		require.Equal(c, "2", c.client.Get(c.Context(), "refusals").Val())
	})
}
