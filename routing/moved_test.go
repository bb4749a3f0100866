package routing

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// After MOVED, the command goes to the new node without a pause. The router corrects the slot in its slot map at
// once. It also starts a refresh of the map, but does not wait for it.
func TestMovedIsFollowedAndUpdatesTheSlotMap(t *testing.T) {
	cluster := newCluster(t, 2)
	var pauses int
	opts := cluster.options()
	opts.Trace = &Trace{Retry: func(Retry) { pauses++ }}
	r := newRouter(t, opts)

	refreshing, release := make(chan struct{}, 10), make(chan struct{})
	cluster.handleSlotMapQueries(func(*scriptedNode) string {
		refreshing <- struct{}{}
		<-release
		return clusterSlotsReply([]*scriptedNode{cluster.nodes[1], cluster.nodes[1]})
	})
	cluster.nodes[0].replyNext(movedTo(cluster.slot(0), cluster.nodes[1]))
	require.NoError(t, r.Process(t.Context(), set(cluster.key(0), "v")))
	<-refreshing
	require.Equal(t, cluster.nodes[1].addr, r.SlotMap().Master(cluster.slot(0)), "updated before the refresh ends")
	require.Equal(t, cluster.nodes[0].addr, r.SlotMap().Master(cluster.slot(0)+1), "no other slot is updated")

	require.NoError(t, r.Process(t.Context(), get(cluster.key(0))))
	close(release)
	require.Len(t, cluster.nodes[0].requests(), 1, "the second command goes to the new master at once")
	require.Equal(t, []string{"set " + cluster.key(0) + " v", "get " + cluster.key(0)}, cluster.nodes[1].requests())
	require.Zero(t, pauses)
	require.EqualValues(t, 1, r.Stats().Moved)
}

func TestMovedWithoutHostMeansTheHostThatAnswered(t *testing.T) {
	cluster := newCluster(t, 2)
	r := cluster.router(t)
	cluster.nodes[1].addr = "10.0.0.1:7001" // same host as node 0, but another port
	cluster.nodes[0].replyNext(errorReply(fmt.Sprintf("MOVED %d :7001", cluster.slot(0))))
	require.NoError(t, r.Process(t.Context(), set(cluster.key(0), "v")))
	require.Len(t, cluster.nodes[1].requests(), 1)
}

// A node puts the host "?" into a MOVED reply if it does not know the address of the slot's master.
func TestMovedToUnknownHostWaitsForTheSlotMap(t *testing.T) {
	cluster := newCluster(t, 2)
	r := cluster.router(t)
	cluster.nodes[0].replyNext(errorReply(fmt.Sprintf("MOVED %d ?:7001", cluster.slot(0))))
	cluster.setMaster(0, 1)
	require.NoError(t, r.Process(t.Context(), set(cluster.key(0), "v")))
	require.Equal(t, 2, len(cluster.nodes[0].requests())+len(cluster.nodes[1].requests()), "redirected once, executed once")
}

func TestMovedRepliesToOnePipelineAreOneMapChange(t *testing.T) {
	cluster := newCluster(t, 2)
	changes := 0
	opts := cluster.options()
	opts.Trace = &Trace{MapChanged: func(slotmap.Delta) { changes++ }}
	r := newRouter(t, opts)
	cmds := make([]redis.Cmder, 50)
	for i := range cmds {
		cmds[i] = get(hashtag.ForSlot(cluster.slot(0) + uint16(i)))
	}
	cluster.nodes[0].handle(func(c receivedCommand) string {
		return errorReply(fmt.Sprintf("MOVED %d %s", hashtag.Slot(c.args[1]), cluster.nodes[1].addr))
	})
	before := changes
	cluster.setSlotMapReply(errorReply("LOADING no slot map"))
	require.NoError(t, r.ProcessPipeline(t.Context(), cmds))
	require.Equal(t, before+1, changes)
	require.EqualValues(t, 50, r.Stats().Moved)
}
