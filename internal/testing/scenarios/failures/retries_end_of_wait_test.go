//go:build integration

package failures_test

import (
	"context"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestExpiredCertificateEndsACallBeforeItsDeadline(t *testing.T) {
	for _, failures := range []int{0, -1} {
		harness.Embedded(t, func(c *harness.Cluster) {
			client := c.Connect(func(o *slotmesh.Options) {
				o.Addrs, o.Breaker.Failures = c.Masters()[:1], failures
				o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr == c.Masters()[1] {
						return nil, x509.CertificateInvalidError{Reason: x509.Expired}
					}
					return c.Dialer(ctx, network, addr)
				}
			})
			requireWaits(c.Within(time.Minute), c.T, 4*time.Second, client, mgetWith())
			require.ErrorContains(c.T, client.Get(c.Context(), harness.KeyOn(1, "k")).Err(), "renew")
		})
	}
}

func TestRefusedWriteIsNotRepeatedBehindALaterRead(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, set := c.Context(), clustertest.Selector{Command: "set"}
		setAndRead := func(key string) error {
			c.AnswerErrors(set, noReplicas)
			pipe := c.Client.Pipeline()
			pipe.Exists(ctx, "k")
			pipe.Set(ctx, "k", "new", 0)
			pipe.StrLen(ctx, key)
			_, err := pipe.Exec(ctx)
			return err
		}
		require.EqualError(c.T, setAndRead("k"), noReplicas)
		c.AnswerErrors(set, harness.Loading)
		c.AnswerErrors(clustertest.Selector{Command: "strlen"}, harness.Loading)
		require.EqualError(c.T, setAndRead("k"), noReplicas, "in the second round")
		require.Equal(c.T, redis.Nil, c.Client.Get(ctx, "k").Err())
		require.NoError(c.T, setAndRead("other"))
	})
}

func TestLastRetryWithoutPausesHasTimeForItsReply(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MinBackoff = -1 })
		c.SetLatency(2 * time.Millisecond)
		c.AnswerAll(clustertest.Selector{Command: "incr"}, harness.Loading)
		for extra := range time.Duration(12) {
			err := client.Incr(c.Within((200+extra)*time.Millisecond), "n").Err()
			require.True(c.T, slotmesh.SafeToRetry(err), "%v", err)
		}
	})
}

func TestSlowRefusalsDoNotRestartTheWaitOfABlockingCommand(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Faults.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "blpop"}, Count: -1, Delay: time.Second,
			Kind: clustertest.Answer, Reply: "-" + harness.Loading + "\r\n",
		})
		ctx := slotmesh.WithMaxWait(c.Within(time.Minute), 4*time.Second)
		require.EqualError(c.T, c.Client.BLPop(ctx, 0, "k").Err(), harness.Loading)
	})
}

func TestWatchIsNotSafeToRetryAfterItsTransactionHasRun(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		c.AnswerAll(clustertest.Selector{Command: "wait"}, unblocked)
		err := c.Client.Watch(ctx, func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(ctx, func(pipe redis.Pipeliner) error { return pipe.Incr(ctx, "n").Err() })
			require.NoError(c.T, err)
			return tx.Wait(ctx, 1, time.Second).Err()
		}, "n")
		require.EqualError(c.T, err, unblocked)
		require.False(c.T, slotmesh.SafeToRetry(err))
		require.Equal(c.T, "1", c.Value("n"))
	})
}

func TestQueryForAnUnknownCommandIsRepeatedOnceAfterNoAuth(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		refusals := c.AnswerAll(clustertest.Selector{Command: "command"}, "NOAUTH Authentication required.")
		require.ErrorContains(c.T, c.Client.Do(c.Context(), "my.get", "k").Err(), "NOAUTH")
		require.Equal(c.T, 2, refusals.Hits())
	})
}
