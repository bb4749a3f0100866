//go:build integration

package sharding_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// incrAndCall runs a transaction that increments a key, and then calls some code.
func incrAndCall(c *harness.Cluster, key string, call ...any) error {
	_, err := c.Client.TxPipelined(c.Context(), func(p redis.Pipeliner) error {
		p.Incr(c.Context(), key)
		return p.Do(c.Context(), append(call, 1, key)...).Err()
	})
	return err
}

func TestTransactionDoesNotRunWithoutItsCode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, key, master := c.T, harness.KeyOn(0, "n"), c.Masters()[0]
		const source = "return 1"
		sha := redis.NewScript(source).Hash()
		requireRefusal := func(err error, prefix string) {
			require.True(t, redis.HasErrorPrefix(err, prefix), "%v", err)
			require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
		}
		requireRefusal(incrAndCall(c, key, "evalsha", sha), "NOSCRIPT")
		require.ErrorIs(t, incrAndCall(c, key, "evalsha", sha), redis.ErrNoScript)
		bridge := redis.NewClient(c.Client.RedisOptions())
		defer bridge.Close()
		_, err := bridge.TxPipelined(c.Context(), func(p redis.Pipeliner) error { return p.EvalSha(c.Context(), sha, []string{key}).Err() })
		require.ErrorIs(t, err, redis.ErrNoScript)
		requireRefusal(incrAndCall(c, key, "fcall", "missing"), "Function not found")

		c.MustDo(master, "script", "load", source)
		asked := c.CountRequests(clustertest.Selector{Command: "script exists"})
		for range 10 {
			require.NoError(t, incrAndCall(c, key, "evalsha", strings.ToUpper(sha)))
		}
		require.Equal(t, 1, asked.Hits())

		c.MustDo(master, "script", "flush")
		time.Sleep(time.Second)
		requireRefusal(incrAndCall(c, key, "evalsha", sha), "NOSCRIPT")
		require.Equal(t, "10", c.Value(key))
	})
}

func TestTransactionRunsIfItsUserMayNotAskForScripts(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		key := harness.KeyOn(0, "n")
		sha := c.MustDo(c.Masters()[0], "script", "load", "return 1")
		asked := c.AnswerAll(clustertest.Selector{Command: "script exists"}, "NOPERM User app has no permissions to run the 'script|exists' command")
		for range 3 {
			require.NoError(c.T, incrAndCall(c, key, "evalsha", sha))
			time.Sleep(time.Second)
		}
		require.Equal(c.T, 1, asked.Hits(), "each refusal appears in ACL LOG")
	})
}
