//go:build integration

package failures_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

const (
	unblocked  = "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
	noReplicas = "NOREPLICAS Not enough good replicas to write."
)

func TestFurtherRefusalsAreWaitedOutAndSafeToRetry(t *testing.T) {
	for _, text := range []string{
		unblocked, noReplicas, "TRYAGAIN Slot is being trimmed", "BUSY Valkey is busy running a module command.",
		"EXECABORT Transaction discarded because of: " + noReplicas,
	} {
		harness.Embedded(t, func(c *harness.Cluster) {
			time.AfterFunc(10*time.Second, c.AnswerAll(clustertest.Selector{Command: "incr"}, text).Remove)
			err := c.Client.Incr(c.T.Context(), "n").Err()
			require.EqualError(c.T, err, text)
			require.True(c.T, slotmesh.SafeToRetry(err), text)
			require.EqualValues(c.T, 1, c.Client.Incr(c.Context(), "n").Val(), text)
		})
	}
}

func TestWriteWaitsForEnoughReplicas(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		master := c.Masters()[0]
		c.MustDo(master, "config", "set", "min-replicas-to-write", 1)
		written := make(chan *redis.IntCmd, 1)
		c.Callers.Go(func() { written <- c.Client.Incr(c.Context(), harness.KeyOn(0, "n")) })
		c.Eventually("a refusal", func() bool {
			return slices.ContainsFunc(c.Events.TakeRetries(), func(r routing.Retry) bool { return r.Fault == routing.FaultNoReplicas })
		})
		c.MustDo(master, "config", "set", "min-replicas-to-write", 0)
		n, err := (<-written).Result()
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, n)
	})
}

func TestRefusalsThatMustNotBeRepeated(t *testing.T) {
	script := func(c *harness.Cluster) error { return c.Client.Eval(c.Context(), "return 1", []string{"k"}).Err() }
	for _, test := range []struct {
		command, text string
		call          func(*harness.Cluster) error
	}{
		{"eval", noReplicas, script},
		{"eval", unblocked, script},
		{"blpop", "UNBLOCKED client unblocked via CLIENT UNBLOCK", func(c *harness.Cluster) error {
			return c.Client.BLPop(c.Context(), 0, "k").Err()
		}},
		{"wait", unblocked, func(c *harness.Cluster) error {
			pipe := c.Client.Pipeline()
			pipe.Incr(c.Context(), "n")
			pipe.Do(c.Context(), "wait", 1, 0)
			_, err := pipe.Exec(c.Context())
			return err
		}},
	} {
		harness.Embedded(t, func(c *harness.Cluster) {
			refusals := c.AnswerAll(clustertest.Selector{Command: test.command}, test.text)
			err := test.call(c)
			require.EqualError(c.T, err, test.text)
			require.False(c.T, slotmesh.SafeToRetry(err), test.command)
			require.Equal(c.T, 1, refusals.Hits(), test.command)
		})
	}
}

func TestVeryLongErrorReplyIsCut(t *testing.T) {
	for _, code := range []string{"ERR ", "OOM ", "LOADING ", "MOVED 1 "} {
		harness.Config{Client: harness.NoRetries}.Embedded(t, func(c *harness.Cluster) {
			ctx, text := c.Context(), code+strings.Repeat("x", 1_000_000)+":1"
			c.AnswerAll(clustertest.Selector{Command: "exists"}, text)
			single := c.Client.Exists(ctx, "a").Err()
			require.True(c.T, errors.Unwrap(single).Error() == text, "want the complete reply: %.300v", single)
			_, ofBatch := batch.Exists(ctx, c.Client, []string{"a", "b"})
			errs := []error{single, ofBatch, c.Client.Exists(ctx, "a", "b").Err()}
			for _, pipe := range []redis.Pipeliner{c.Client.Pipeline(), c.Client.TxPipeline()} {
				cmd := pipe.Exists(ctx, "a")
				pipe.Exists(ctx, "a")
				_, err := pipe.Exec(ctx)
				errs = append(errs, err, cmd.Err())
			}
			for i, err := range errs {
				require.Less(c.T, len(err.Error()), 2000, "%s, error %d", code, i)
			}
			require.True(c.T, redis.HasErrorPrefix(single, strings.TrimPrefix(code, "ERR ")+"xxx"))
		})
	}
}
