package orders

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestOrderIsNotPaidTwiceAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // time is virtual, so the 15 s wait for the election takes no real time
		ctx := t.Context()
		cluster := clustertest.Start(t, clustertest.Config{Replicas: 1, Elect: true, InMemory: true})
		service := Service{Redis: cluster.Client(t)}

		first, err := service.Pay(ctx, "42")
		require.NoError(t, err)
		require.True(t, first)
		synctest.Wait() // wait until the write has reached the replica

		master, err := cluster.Owner(ctx, hashtag.Slot("paid:42"))
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(master))

		clustertest.WaitFor(t, "the service to work again", func() bool {
			first, err = service.Pay(ctx, "42")
			return err == nil
		})
		require.False(t, first)
	})
}
