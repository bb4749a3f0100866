package routing_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

// With TLS, Redis 7.0 can close a connection on which large replies pile up. If pops shared that connection, one large
// element would lose the elements of all other callers.
func TestServerThatCutsALargeReplyFailsNoPopOfAnotherCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		router, cluster := startInMemory(t, clustertest.Config{Masters: 1, Version: "redis-7.0", TLS: clustertest.ValidCertificate})
		for _, key := range []string{"large", "small"} {
			require.NoError(t, router.Process(ctx, redis.NewIntCmd(ctx, "rpush", key, "job")))
		}
		cluster.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "lpop", Key: "large"}, Delay: time.Millisecond, Kind: clustertest.ResetReply,
		})

		large, small := redis.NewStringCmd(ctx, "lpop", "large"), redis.NewStringCmd(ctx, "lpop", "small")
		var caller sync.WaitGroup
		caller.Go(func() { _ = router.Process(ctx, large) })
		synctest.Wait() // the first pop waits for its reply
		err := router.Process(ctx, small)
		caller.Wait()

		require.Equal(t, routing.Unknown, routing.OutcomeOf(large.Err()))
		require.NoError(t, err)
		require.Equal(t, "job", small.Val())
	})
}
