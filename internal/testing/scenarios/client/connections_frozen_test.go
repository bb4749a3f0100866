//go:build integration

package client_test

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A resettingConn is reset by its gateway shortly after its next packet, if the gateway has forgotten it.
type resettingConn struct{ *gatewayConn }

func (c resettingConn) Write(p []byte) (int, error) {
	if c.number <= c.gateway.forgotten.Load() {
		time.AfterFunc(time.Millisecond, func() { _ = c.Close() })
	}
	return c.gatewayConn.Write(p)
}

func (c resettingConn) Read(p []byte) (int, error) {
	n, err := c.gatewayConn.Read(p)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		err = syscall.ECONNRESET
	}
	return n, err
}

func TestFirstWritesAfterALongIdleTimeSurviveAReset(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		g := &gateway{dial: c.Dialer}
		c.Client = c.Connect(func(o *slotmesh.Options) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := g.Dial(ctx, network, addr)
				return resettingConn{nc.(*gatewayConn)}, err
			}
		})
		ctx, client := context.Background(), c.Client
		for name, write := range map[string]func() error{
			"command": func() error { return client.Incr(ctx, "runs").Err() },
			"transaction": func() error {
				_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, "runs").Err() })
				return err
			},
			"connection of its own": func() error {
				_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
					p.Incr(ctx, "runs")
					p.RPush(ctx, "jobs", 1)
					return p.BLPop(ctx, time.Second, "jobs").Err()
				})
				return err
			},
		} {
			require.NoError(c.T, client.Del(ctx, "runs").Err())
			useEachKind(c)
			time.Sleep(time.Minute)
			g.forgetAll()
			var callers sync.WaitGroup
			for range 10 {
				callers.Go(func() { assert.NoError(c.T, write(), name) })
			}
			callers.Wait()
			require.Equal(c.T, "10", c.Value("runs"), name)
		}
	})
}

func TestWriteIsNotSentOnAnIdleConnectionThatIsSilent(t *testing.T) {
	behindGateway(t, redis.ClusterOptions{}, func(c *harness.Cluster, g *gateway) {
		useEachKind(c)
		time.Sleep(20 * time.Second)
		g.forgetAll()
		require.True(c.T, slotmesh.SafeToRetry(c.Client.Incr(c.Within(50*time.Millisecond), "runs").Err()))
		require.NoError(c.T, c.Client.Incr(c.Context(), "runs").Err())
		require.Equal(c.T, "1", c.Value("runs"))
	})
}

func TestOnlyAWriteAfterALongIdleTimeCostsAPing(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx := context.Background()
		require.NoError(c.T, c.Client.Incr(ctx, "n").Err())
		c.AnswerAll(clustertest.Selector{Command: "ping"}, "NOPERM this user has no permissions to run the 'ping' command")
		dials := c.Network.Dials(c.Masters()[0])
		for range 10 {
			time.Sleep(4 * time.Second)
			require.NoError(c.T, c.Client.Incr(ctx, "n").Err())
		}
		time.Sleep(time.Minute)
		require.NoError(c.T, c.Client.Get(ctx, "n").Err())
		require.Empty(c.T, c.Network.Written("ping"))
		time.Sleep(time.Minute)
		require.NoError(c.T, c.Client.Incr(ctx, "n").Err())
		require.Len(c.T, c.Network.Written("ping"), 1)
		require.Equal(c.T, dials, c.Network.Dials(c.Masters()[0]), "a refusal is a sign of life too")
	})
}

// The fault may hit the PING before the write. Neither request may leave its connection just because that was idle.
func TestDelayStillDelaysTheFirstCallAfterALongIdleTime(t *testing.T) {
	harness.Config{Masters: 1, Client: func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferMaster }}.Embedded(t, func(c *harness.Cluster) {
		for _, command := range []string{"incr", "get"} {
			require.NoError(c.T, c.Client.Incr(c.Context(), "n").Err())
			require.NoError(c.T, c.Client.Get(c.Context(), "n").Err())
			time.Sleep(10 * time.Second)
			c.Faults.Fault(clustertest.Fault{Delay: time.Second})
			begun := time.Now()
			require.NoError(c.T, c.Client.Do(c.Context(), command, "n").Err())
			require.GreaterOrEqual(c.T, time.Since(begun), time.Second, command)
		}
	})
}
