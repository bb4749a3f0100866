package routing_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

// startInMemory starts a cluster for a test in virtual time, and returns a router for it.
func startInMemory(t *testing.T, cfg clustertest.Config) (*routing.Router, *clustertest.Cluster) {
	cfg.InMemory = true
	cluster := clustertest.Start(t, cfg)
	router, err := routing.New(t.Context(), routing.Options{
		Seeds: cluster.Addrs(), Policy: routing.DefaultPolicy(),
		Connect: func(string) *redis.Options { return &redis.Options{Dialer: cluster.Dialer} },
	})
	require.NoError(t, err)
	t.Cleanup(router.Close)
	return router, cluster
}

func incrInTransaction(ctx context.Context, s *routing.Session, key string) error {
	return s.ProcessPipeline(ctx, []redis.Cmder{
		redis.NewStatusCmd(ctx, "multi"), redis.NewIntCmd(ctx, "incr", key), redis.NewSliceCmd(ctx, "exec"),
	})
}

func TestWatchStartsAgainOnlyIfNoWriteMayHaveRun(t *testing.T) {
	for name, test := range map[string]struct {
		losesReplyTo string
		want         routing.Outcome
	}{
		"before the transaction": {"watch", routing.Done},
		"in the transaction":     {"exec", routing.Unknown},
		"after the transaction":  {"strlen", routing.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				router, cluster := startInMemory(t, clustertest.Config{})
				cluster.Fault(clustertest.Fault{Match: clustertest.Selector{Command: test.losesReplyTo}, Kind: clustertest.ResetReply})
				err := router.Watch(ctx, []string{"n"}, func(s *routing.Session) error {
					if err := s.Process(ctx, redis.NewStatusCmd(ctx, "watch", "n")); err != nil {
						return err
					}
					if err := incrInTransaction(ctx, s, "n"); err != nil {
						return err
					}
					return s.Process(ctx, redis.NewIntCmd(ctx, "strlen", "n"))
				})
				count := redis.NewStringCmd(ctx, "get", "n")
				require.NoError(t, router.Process(ctx, count))
				require.Equal(t, "1", count.Val())
				require.Equal(t, test.want, routing.OutcomeOf(err), "%v", err)
			})
		})
	}
}

// Both calls of Watch use the same connection, one after the other.
func TestKeysOfAnEarlierWatchDoNotFailTheNextTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		router, cluster := startInMemory(t, clustertest.Config{})
		synctest.Wait() // the router's own queries have returned their connections
		require.NoError(t, router.Watch(ctx, []string{"{a}earlier"}, func(s *routing.Session) error {
			return s.Process(ctx, redis.NewStatusCmd(ctx, "watch", "{a}earlier")) // no EXEC follows, which would end the WATCH
		}))
		require.NoError(t, cluster.Set(ctx, "{a}earlier", "changed"))

		require.NoError(t, router.Watch(ctx, []string{"{a}next"}, func(s *routing.Session) error {
			require.NoError(t, s.Process(ctx, redis.NewStatusCmd(ctx, "watch", "{a}next")))
			return incrInTransaction(ctx, s, "{a}next")
		}))
	})
}
