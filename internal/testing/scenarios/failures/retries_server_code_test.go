//go:build integration

package failures_test

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A script in a transaction can return any error text, even the text with which a node refuses a command. The client
// must not take such an error inside the reply to EXEC as a refusal. The transaction has run, so it must not be sent
// again.
func TestErrorsInsideExecAreReplies(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		counter := harness.KeyIn(slot, "n")
		_, other, _ := c.OwnerAndOthers(slot)
		texts := []string{harness.TryAgain, fmt.Sprintf("MOVED %d %s", slot, other), fmt.Sprintf("ASK %d %s", slot, other), harness.Loading}
		var before, after *redis.IntCmd
		replies := make([]*redis.Cmd, len(texts))
		_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			before = p.Incr(ctx, counter)
			for i, text := range texts {
				replies[i] = p.Eval(ctx, "return redis.error_reply(ARGV[1])", []string{counter}, text)
			}
			after = p.Incr(ctx, counter)
			return nil
		})
		require.ErrorContains(c.T, err, texts[0])
		for i, text := range texts {
			require.EqualError(c.T, replies[i].Err(), text)
			require.Implements(c.T, (*redis.Error)(nil), replies[i].Err())
			require.False(c.T, slotmesh.SafeToRetry(replies[i].Err()), text)
		}
		require.Equal(c.T, []int64{1, 2}, []int64{before.Val(), after.Val()})
		require.Equal(c.T, "2", c.Value(counter))
		require.Empty(c.T, c.Events.TakeRedirects())
		require.Empty(c.T, c.Events.TakeRetries())
		require.Empty(c.T, c.Events.NewMasters(slot))
	})
}

func TestScriptsFollowRedirects(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "n")
		run := func() any {
			n, err := c.Client.Eval(ctx, harness.IncrementScript, []string{key}).Result()
			require.NoError(c.T, err)
			return n
		}
		require.EqualValues(c.T, 1, run())
		c.OpenSlot(slot, 1)
		require.EqualValues(c.T, 2, run(), "by ASK")
		require.NoError(c.T, c.FinishMigration(ctx, slot))
		require.EqualValues(c.T, 3, run(), "by MOVED")
		hops := c.Events.TakeRedirects()
		require.Len(c.T, hops, 2)
		require.Equal(c.T, []bool{true, false}, []bool{hops[0].Ask, hops[1].Ask})
	})
}

// fakeRefusals returns errors with which a script can imitate a node that refuses a command. The client must not be
// fooled into running the script again.
//
// Each fake differs from a real refusal in one of two ways, so the client can recognize it:
//   - Its text is not exactly the server's text.
//   - It is a redirect, but not for the slot of the script.
func fakeRefusals(c *harness.Cluster, slot uint16) []string {
	_, other, _ := c.OwnerAndOthers(slot)
	return []string{
		"TRYAGAIN I have written", harness.TryAgain + ".", "CLUSTERDOWN so it seems", "LOADING all the time", "BUSY with that", "READONLY mine", "OOM no",
		fmt.Sprintf("MOVED %d %s", slot+1, other), fmt.Sprintf("ASK %d %s", slot+1, other), "MOVED x",
	}
}

// requireRanOnce checks that the i-th call, counted from 0, returned the error `text` and ran exactly once. Each call
// increments the key, so the key must now have the value i+1.
func requireRanOnce(c *harness.Cluster, i int, key, text string, err error) {
	c.T.Helper()
	require.EqualError(c.T, err, text)
	require.False(c.T, slotmesh.SafeToRetry(err), text)
	require.Equal(c.T, fmt.Sprint(i+1), c.Value(key), text)
	require.Empty(c.T, c.Events.TakeRedirects(), text)
	require.Empty(c.T, c.Events.TakeRetries(), text)
}

const fakingScript = "redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])"

func TestScriptThatReturnsARefusalIsNotRepeated(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		addr, _, _ := c.OwnerAndOthers(slot)
		sha := c.MustDo(addr, "script", "load", fakingScript).(string)
		for i, text := range fakeRefusals(c, slot) {
			requireRanOnce(c, i, harness.KeyIn(slot, "eval"), text, c.Client.Eval(ctx, fakingScript, []string{harness.KeyIn(slot, "eval")}, text).Err())
			requireRanOnce(c, i, harness.KeyIn(slot, "sha"), text, c.Client.EvalSha(ctx, sha, []string{harness.KeyIn(slot, "sha")}, text).Err())
			var cmd *redis.Cmd
			_, err := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
				cmd = p.Eval(ctx, fakingScript, []string{harness.KeyIn(slot, "piped")}, text)
				return nil
			})
			require.Equal(c.T, err, cmd.Err())
			requireRanOnce(c, i, harness.KeyIn(slot, "piped"), text, err)
		}
	})
}

func TestFunctionThatReturnsARefusalIsNotRepeated(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		addr, _, _ := c.OwnerAndOthers(slot)
		c.MustDo(addr, "function", "load", "replace", "#!lua name=faking\nredis.register_function('fake', function(KEYS, ARGV) "+fakingScript+" end)")
		for i, text := range fakeRefusals(c, slot) {
			requireRanOnce(c, i, harness.KeyIn(slot, "n"), text, c.Client.FCall(c.Context(), "fake", []string{harness.KeyIn(slot, "n")}, text).Err())
		}
	})
}
