//go:build integration

package failures_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// spreadKeys returns n keys that alternate between the three masters.
func spreadKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, harness.KeyOn(i%3, fmt.Sprint(i)))
	}
	return keys
}

type waitingCall func(ctx context.Context, client *slotmesh.Client) error

func mgetWith(opts ...batch.Option) waitingCall {
	return func(ctx context.Context, client *slotmesh.Client) error {
		_, err := batch.MGet(ctx, client, spreadKeys(12), opts...)
		return err
	}
}

var waitingCalls = map[string]waitingCall{
	"command":         func(ctx context.Context, client *slotmesh.Client) error { return client.Incr(ctx, "n").Err() },
	"batch":           mgetWith(),
	"batch in rounds": mgetWith(batch.WithStrategy(batch.Serial)),
	"stream": func(ctx context.Context, client *slotmesh.Client) (err error) {
		for _, v := range batch.MGetSeq(ctx, client, slices.Values(spreadKeys(12))) {
			err = errors.Join(err, v.Err)
		}
		return err
	},
	"watch": func(ctx context.Context, client *slotmesh.Client) error {
		return client.Watch(ctx, func(*redis.Tx) error { return nil }, "n")
	},
	"scan":            func(ctx context.Context, client *slotmesh.Client) error { return client.Scan(ctx, 0, "", 0).Err() },
	"unknown command": func(ctx context.Context, client *slotmesh.Client) error { return client.Do(ctx, "my.get", "n").Err() },
}

func killMasters(c *harness.Cluster) {
	for _, addr := range c.Masters() {
		require.NoError(c.T, c.Kill(addr))
	}
	time.Sleep(time.Second)
}

// requireWaits checks how much virtual time a call takes to fail.
func requireWaits(ctx context.Context, t *testing.T, want time.Duration, client *slotmesh.Client, call waitingCall) {
	t.Helper()
	begun := time.Now()
	err := call(ctx, client)
	require.Error(t, err)
	require.InDelta(t, want.Seconds(), time.Since(begun).Seconds(), 0.45, "%v", err)
}

func TestHeavy_AllKindsOfCallsWaitEquallyLong(t *testing.T) {
	for name, call := range waitingCalls {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				with := func(r slotmesh.Retry) *slotmesh.Client { return c.Connect(func(o *slotmesh.Options) { o.Retry = r }) }
				short, counted := with(slotmesh.Retry{MaxWait: time.Second}), with(slotmesh.Retry{MaxRetries: 1})
				killMasters(c)
				ctx := c.T.Context()
				requireWaits(ctx, c.T, 4*time.Second, c.Client, call)
				requireWaits(ctx, c.T, time.Second, short, call)
				requireWaits(c.Within(20*time.Second), c.T, 20*time.Second, short, call)
				requireWaits(slotmesh.WithMaxWait(ctx, 7*time.Second), c.T, 7*time.Second, short, call)
				requireWaits(slotmesh.WithMaxWait(c.Context(), 2*time.Second), c.T, 2*time.Second, short, call)
				requireWaits(slotmesh.WithMaxWait(c.Within(3*time.Second), time.Hour), c.T, 3*time.Second, short, call)
				requireWaits(slotmesh.WithMaxWait(ctx, 0), c.T, 0, short, call)
				requireWaits(c.Context(), c.T, 0, counted, call)
			})
		})
	}
}

func TestFirstLoadWaitsAsLongAsACommand(t *testing.T) {
	for name, call := range waitingCalls {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				lazy := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Masters(), Dialer: c.Dialer})
				defer lazy.Close()
				killMasters(c)
				requireWaits(c.T.Context(), c.T, 4*time.Second, lazy, call)
				requireWaits(c.Within(20*time.Second), c.T, 20*time.Second, lazy, call)
			})
		})
	}
}

func TestCallsWithoutATimeLimitOutlastALongOutage(t *testing.T) {
	const most = math.MaxInt64
	for name, retry := range map[string]slotmesh.Retry{
		"no limit":        {MaxWait: -1},
		"many retries":    {MaxRetries: 200},
		"greatest values": {MaxWait: most, MaxBackoff: most, MaxRetries: math.MaxInt, MaxRedirects: math.MaxInt, Budget: math.MaxInt},
		"no pauses":       {MaxWait: time.Minute, MinBackoff: -1},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client := c.Connect(func(o *slotmesh.Options) { o.Retry = retry })
				time.AfterFunc(10*time.Second, c.AnswerAll(clustertest.Selector{Command: "incr"}, harness.Loading).Remove)
				require.NoError(c.T, client.Incr(c.T.Context(), "n").Err())
				require.Less(c.T, client.Stats().Retries, int64(1100))
			})
		})
	}
}

func TestGreatestPausesAndBreakerLimitsDoNotOverflow(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) {
			o.Retry.MinBackoff, o.Breaker = math.MaxInt64, slotmesh.Breaker{Failures: math.MaxInt/2 + 1, SuspectAfter: math.MaxInt64}
		})
		c.OpenConnections(client)
		time.AfterFunc(time.Second, c.PauseNodes(c.Masters()...))
		require.NoError(c.T, client.Incr(c.T.Context(), "n").Err())
		killMasters(c)
		err := client.Incr(c.T.Context(), "n").Err()
		require.ErrorContains(c.T, err, "Retry.MaxWait")
		require.NotErrorIs(c.T, err, slotmesh.ErrCircuitOpen)
		require.EqualValues(c.T, 1, client.Stats().Retries)
	})
}

func TestRoundThatWaitsLeavesTimeForHealthyNodes(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Addr: c.Masters()[0], Command: "exists"}, harness.Loading)
		var last batch.Progress
		results, err := batch.Exists(c.Context(), c.Client, spreadKeys(12), batch.WithStrategy(batch.Serial), batch.WithProgress(func(p batch.Progress) {
			require.GreaterOrEqual(c.T, p.Done, last.Done)
			last = p
		}))
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		for i := range results.Len() {
			require.Equal(c.T, i%3 == 0, results.Err(i) != nil, "key %d", i)
		}
		require.Equal(c.T, batch.Progress{Done: 12, Failed: 4, Total: 12}, last)
	})
}

// One node is unavailable while a batch runs. With the short outage, the node recovers while the batch is still
// sending to the healthy nodes. With the long outage, it recovers only afterwards.
func TestPostponedCommandsRunOnceAndInOrder(t *testing.T) {
	for _, outage := range []time.Duration{1200 * time.Millisecond, 20 * time.Second} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.SetLatency(20 * time.Millisecond)
			time.AfterFunc(outage, c.AnswerAll(clustertest.Selector{Addr: c.Masters()[0], Command: "incr"}, harness.Loading).Remove)
			cmds := make([]redis.Cmder, 60)
			for i := range cmds {
				cmds[i] = redis.NewIntCmd(c.T.Context(), "incr", harness.KeyOn(i%3, "n"))
			}
			_, err := batch.Do(c.Context(), c.Client, cmds, batch.WithStrategy(batch.Serial))
			require.NoError(c.T, err)
			for i, cmd := range cmds {
				require.NoError(c.T, cmd.Err())
				require.EqualValues(c.T, 1+i/3, cmd.(*redis.IntCmd).Val())
			}
		})
	}
}

func TestReadReplicaWithoutReplicasFailsAtOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := slotmesh.WithReadFrom(c.Context(), slotmesh.ReadReplica)
		require.ErrorIs(c.T, c.Client.Get(ctx, "k").Err(), slotmesh.ErrNoReplica)
		require.ErrorIs(c.T, mgetWith()(ctx, c.Client), slotmesh.ErrNoReplica)
		require.Zero(c.T, c.Client.Stats().Retries)
	})
}
