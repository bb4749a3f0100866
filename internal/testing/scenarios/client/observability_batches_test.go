//go:build integration

package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestErrorOfABatchNamesOnlyTheDeadNode(t *testing.T) {
	for _, strategy := range []batch.Strategy{batch.Auto, batch.Serial} {
		for _, paused := range []bool{false, true} {
			harness.Embedded(t, func(c *harness.Cluster) {
				keys, dead := []string{harness.KeyOn(0, "k"), harness.KeyOn(1, "k"), harness.KeyOn(2, "k")}, c.Masters()[1]
				require.NoError(c.T, c.Client.MGet(c.Context(), keys...).Err())
				require.NoError(c.T, c.Faults.Latency(c.Masters()[2], 20*time.Millisecond))
				if paused {
					defer c.PauseNodes(dead)()
				} else {
					require.NoError(c.T, c.Kill(dead))
				}
				for _, wait := range []time.Duration{0, 50 * time.Millisecond, -1, -1, 0} {
					_, err := batch.MGet(slotmesh.WithMaxWait(c.Within(time.Second), wait), c.Client, keys, batch.WithStrategy(strategy))
					require.ErrorContains(c.T, err, dead)
					assert.NotContains(c.T, err.Error(), c.Masters()[0])
					assert.NotContains(c.T, err.Error(), c.Masters()[2])
				}
			})
		}
	}
}

// pipelineErrors is a hook that records the errors of pipelines and of their commands.
type pipelineErrors []error

func (*pipelineErrors) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*pipelineErrors) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (p *pipelineErrors) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		*p = append(*p, err)
		for _, cmd := range cmds {
			*p = append(*p, cmd.Err())
		}
		return err
	}
}

func TestHooksSeeNoErrorForAnAbsentID(t *testing.T) {
	for _, cache := range []*slotmesh.CacheOptions{nil, {}} {
		harness.Embedded(t, func(c *harness.Cluster) {
			client := c.Connect(func(o *slotmesh.Options) { o.Cache = cache })
			var seen pipelineErrors
			client.AddHook(&seen)
			loader, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[string, int]{
				Key:  func(id string) string { return id },
				Load: func(context.Context, []string) (map[string]int, error) { return nil, nil },
				TTL:  time.Hour,
			})
			require.NoError(c.T, err)
			for _, ids := range [][]string{{"a"}, {"a"}, {"a", "b"}, {"a", "a"}} {
				_, err := loader.Get(c.Context(), ids)
				require.NoError(c.T, err)
			}
			require.Subset(c.T, []error{nil, redis.Nil}, seen)

			_, err = batch.Do(c.Context(), client, []redis.Cmder{redis.NewStringCmd(c.Context(), "get", "a")})
			require.ErrorContains(c.T, err, "WRONGTYPE", "the caller's own GET keeps its error")
		})
	}
}
