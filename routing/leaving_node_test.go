package routing

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

func TestNodeThatLeavesKeepsConnectionsUntilItsLastReply(t *testing.T) {
	cluster := newCluster(t, 2)
	r := cluster.router(t)
	arrived, release := make(chan struct{}), make(chan struct{})
	cluster.nodes[1].handle(func(receivedCommand) string { close(arrived); <-release; return defaultReply })
	running := make(chan error, 1)
	cmd := incr(cluster.key(1))
	go func() { running <- r.Process(context.Background(), cmd) }()
	<-arrived

	cluster.setMaster(1, 0)
	require.NoError(t, r.Refresh(t.Context()))
	require.NoError(t, r.Process(t.Context(), incr(cluster.key(1))), "new commands go to the new master")
	require.Len(t, cluster.nodes[0].requests(), 1)
	require.Positive(t, cluster.nodes[1].openConnections())
	require.Empty(t, running)

	close(release)
	require.NoError(t, <-running)
	require.EqualValues(t, 1, cmd.Val())
	require.Eventually(t, func() bool { return cluster.nodes[1].openConnections() == 0 }, 5*time.Second, time.Millisecond)
}

func TestNodeThatHasLeftIsNotQueried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 2)
		opts := cluster.options()
		opts.Refresh = slotmap.CacheOptions{} // the default options, which include periodic refreshes
		r := newRouter(t, opts)
		require.NoError(t, r.Process(t.Context(), incr(cluster.key(1))))
		cluster.setMaster(1, 0)
		require.NoError(t, r.Refresh(t.Context()))
		time.Sleep(5 * time.Minute) // virtual time
		synctest.Wait()
		queries := cluster.nodes[1].slotMapQueries()
		require.Zero(t, cluster.nodes[1].openConnections())
		time.Sleep(5 * time.Minute) // this is virtual time, so the test does not really wait
		require.Equal(t, queries, cluster.nodes[1].slotMapQueries())
	})
}

// An ASK redirection may name a node that is not in the slot map.
func TestUnusedAskTargetIsClosedAtTheNextMapChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 3)
		cluster.setMaster(2, 0) // node 2 has no slots
		opts := cluster.options()
		opts.Refresh = slotmap.CacheOptions{}
		r := newRouter(t, opts)
		cluster.nodes[0].replyNext(askTo(cluster.slot(0), cluster.nodes[2]))
		require.NoError(t, r.Process(t.Context(), incr(cluster.key(0))))
		require.Len(t, cluster.nodes[2].requests(), 1)
		require.Positive(t, cluster.nodes[2].openConnections())
		time.Sleep(10 * time.Minute) // virtual time
		cluster.setMaster(1, 0)
		require.NoError(t, r.Refresh(t.Context()))
		synctest.Wait()
		require.Zero(t, cluster.nodes[2].openConnections())
	})
}
