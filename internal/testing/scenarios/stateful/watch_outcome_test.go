//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// If the reply to EXEC is lost, the transaction may have run, so Watch reports an unknown outcome. It does not rerun
// the callback, even if the context is marked with slotmesh.Idempotent.
func TestLostReplyToExecIsNeverRepeated(t *testing.T) {
	for name, kind := range map[string]clustertest.FaultKind{
		"executed, then reset": clustertest.ResetReply,
		"reset":                clustertest.Reset,
		"no reply":             clustertest.DropReply,
		"invalid reply":        clustertest.Garbage,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				t, key := c.T, harness.KeyIn(c.NewSlot(), "n")
				ctx := slotmesh.Idempotent(c.Context())
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "exec"}, Kind: kind})
				runs := 0
				harness.RequireUnknown(t, add(ctx, c.Client, key, func() { runs++ }))
				require.Equal(t, 1, runs)
				require.Len(t, c.Requests("exec"), 1)
			})
		})
	}
}

// If the connection breaks before the client sends EXEC, the node has not changed any data.
// Watch therefore reports a failed transaction, unless it has not called the function yet.
func TestConnectionBreaksBeforeExec(t *testing.T) {
	for _, command := range []string{"watch", "get"} {
		t.Run(command, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				key := harness.KeyIn(c.NewSlot(), "n")
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}, Kind: clustertest.Reset, Count: 2})
				for i := 0; i < 2 && command == "get"; i++ {
					require.Equal(c.T, redis.TxFailedErr, add(c.Context(), c.Client, key, nil))
				}
				require.NoError(c.T, add(c.Context(), c.Client, key, nil))
				require.Equal(c.T, "1", c.Value(key))
			})
		})
	}
	t.Run("between two commands", func(t *testing.T) {
		harness.Real(t, func(c *harness.Cluster) {
			key, runs := harness.KeyIn(c.NewSlot(), "n"), 0
			client := c.Connect(c.Direct) // no wrapper: the client needs the raw socket to notice at once that the node has closed it
			require.NoError(c.T, add(slotmesh.Idempotent(c.Context()), client, key, func() {
				if runs++; runs == 1 {
					for _, addr := range c.Masters() {
						c.MustDo(addr, "client", "kill", "type", "normal", "skipme", "yes")
					}
				}
			}))
			require.Equal(c.T, 2, runs)
			require.Equal(c.T, "1", c.Value(key))
		})
	})
}

// If the node temporarily rejects a command, Watch with Idempotent reruns its callback after a pause.
func TestNodeRefusesCommands(t *testing.T) {
	for _, text := range []string{harness.TryAgain, harness.Loading, harness.ClusterDown} {
		harness.Embedded(t, func(c *harness.Cluster) {
			key, runs := harness.KeyIn(c.NewSlot(), "n"), 0
			c.AnswerErrors(clustertest.Selector{Command: "get"}, text, text)
			require.NoError(c.T, add(slotmesh.Idempotent(c.Context()), c.Client, key, func() { runs++ }), text)
			require.Equal(c.T, 1, runs, "the first two runs end at the read")
			require.Len(c.T, c.Requests("get "), 3)
			require.Equal(c.T, "1", c.Value(key))
		})
	}
}

// Watch does not rerun a callback that has written outside its transaction, because that write would be executed
// twice.
func TestWriteOutsideTransactionIsNotRepeated(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		key, log := harness.KeyIn(slot, "n"), harness.KeyIn(slot, "log")
		_, to, _ := c.OwnerAndOthers(slot)
		err := c.Client.Watch(ctx, func(tx *redis.Tx) error {
			require.NoError(t, tx.Incr(ctx, log).Err())
			c.MoveSlot(slot, to)
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); return nil })
			return err
		}, key)
		require.True(t, redis.HasErrorPrefix(err, "MOVED"), "%v", err)
		require.Equal(t, "1", c.Value(log))
		require.Empty(t, c.Value(key))
	})
}

// If every attempt fails, Watch stops after MaxRetries retries or when its context ends. It pauses between the
// attempts. The final error contains the callback's error, which includes the reply of the node.
func TestAttemptsAreLimited(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, key := c.T, harness.KeyIn(c.NewSlot(), "n")
		c.AnswerAll(clustertest.Selector{Command: "get"}, harness.TryAgain)
		runs := 0
		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = 3 })
		read := func(ctx context.Context) error {
			return client.Watch(slotmesh.Idempotent(ctx), func(tx *redis.Tx) error {
				runs++
				if err := tx.Get(ctx, key).Err(); err != nil {
					return fmt.Errorf("my balance: %w", err)
				}
				return nil
			}, key)
		}
		err := read(c.Context())
		require.Equal(t, 4, runs)
		require.ErrorContains(t, err, "my balance")
		require.ErrorContains(t, err, "TRYAGAIN")

		client = c.Connect(harness.RetryForever)
		start := time.Now()
		err = read(c.Within(time.Second))
		require.LessOrEqual(t, time.Since(start), time.Second)
		require.Less(t, runs, 20)
		harness.RequireOutcome(t, err, context.DeadlineExceeded, slotmesh.NotExecuted)
	})
}

// The hooks of the client are called once for each command of a transaction.
func TestHooksSeeTransactions(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.Context(), harness.KeyIn(c.NewSlot(), "n")
		var seen []string
		c.Client.AddHook(recorder{&seen})
		require.NoError(t, add(ctx, c.Client, key, nil))
		require.Equal(t, []string{"watch", "get", "[multi set exec]"}, seen)
		require.NoError(t, c.Client.Watch(ctx, func(*redis.Tx) error { return nil }, key))
		require.Equal(t, []string{"watch", "unwatch"}, seen[3:])
	})
}

// recorder is a hook that appends the names of commands to a list.
type recorder struct{ seen *[]string }

func (recorder) DialHook(next redis.DialHook) redis.DialHook { return next }

func (r recorder) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		*r.seen = append(*r.seen, cmd.Name())
		return next(ctx, cmd)
	}
}

func (r recorder) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		var names []string
		for _, cmd := range cmds {
			names = append(names, cmd.Name())
		}
		*r.seen = append(*r.seen, fmt.Sprint(names))
		return next(ctx, cmds)
	}
}
