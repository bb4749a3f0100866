package routing

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// The node has removed the element from the list. If the call dropped the reply, the element would be lost.
func TestCancelledPopReturnsTheElementThatIsOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 1)
		r, key := cluster.router(t), cluster.key(0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		cluster.nodes[0].handle(func(receivedCommand) string {
			cancel()
			time.Sleep(500 * time.Millisecond)
			return "*2\r\n" + bulk(key) + bulk("job")
		})
		pop := redis.NewStringSliceCmd(ctx, "blpop", key, 0)
		require.NoError(t, r.Process(ctx, pop))
		require.Equal(t, []string{key, "job"}, pop.Val())
	})
}
