//go:build integration

package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/slotmap"
)

// connectAlone returns a client with its own Network, so that its connections are counted separately.
func connectAlone(c *harness.Cluster, change ...func(*slotmesh.Options)) (*slotmesh.Client, *harness.Network) {
	network := c.NewNetwork()
	return c.Connect(append(change, network.Use)...), network
}

// leave moves all slots of one master to another master, and waits until the client's slot map shows the move.
// The slots move back when the test ends.
func leave(c *harness.Cluster, client *slotmesh.Client, from, to string) {
	c.T.Helper()
	var slots []any
	for _, shard := range client.SlotMap().Shards() {
		if shard.Master.Addr == from {
			slots = append(slots, slotsOf(shard)...)
		}
	}
	assign(c, slots, from, to)
	c.T.Cleanup(func() { assign(c, slots, to, from) })
	c.Eventually("the client knows", func() bool {
		return client.Refresh(c.Context()) == nil && client.SlotMap().Master(slots[0].(uint16)) == to
	})
}

// slotsOf returns the slots of a shard as arguments of a command.
func slotsOf(shard slotmap.Shard) (slots []any) {
	for _, r := range shard.Ranges {
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			slots = append(slots, uint16(slot))
		}
	}
	return slots
}

// assign gives slots to another master without moving their keys. It waits until all nodes agree on the new owner.
func assign(c *harness.Cluster, slots []any, from, to string) {
	c.T.Helper()
	ctx := context.Background()
	_, err := c.Do(ctx, from, append([]any{"cluster", "delslots"}, slots...)...)
	require.NoError(c.T, err)
	_, err = c.Do(ctx, to, "cluster", "bumpepoch") // gives the new master a higher config epoch, so that the other nodes accept it
	require.NoError(c.T, err)
	c.Eventually("the new master takes the slots", func() bool {
		_, _ = c.Do(ctx, to, append([]any{"cluster", "delslots"}, slots...)...)
		_, err := c.Do(ctx, to, append([]any{"cluster", "addslots"}, slots...)...)
		return err == nil
	})
	if c.Faults != nil {
		require.NoError(c.T, c.Faults.CatchUp(to)) // now all nodes know the new master
	}
	c.Eventually("all nodes know", func() bool {
		for _, addr := range c.Masters() {
			if !believes(c, addr, slots[0].(uint16), to) {
				return false
			}
		}
		return true
	})
}

// believes reports whether the node at addr lists `owner` as the master of the slot.
func believes(c *harness.Cluster, addr string, slot uint16, owner string) bool {
	reply, err := c.Do(context.Background(), addr, "cluster", "slots")
	if err != nil {
		return false
	}
	m, err := slotmap.Parse(reply.([]any), addr)
	return err == nil && m.Master(slot) == owner
}

func TestLeavingNodeKeepsAConnectionUntilItsLastCommandHasEnded(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		client, network := connectAlone(c)
		from, to, _ := c.OwnerAndOthers(slot)
		held := network.HoldReplies("last")
		last := make(chan *redis.IntCmd, 1)
		go func() { last <- client.Incr(ctx, harness.KeyIn(slot, "last")) }()
		held.Await(c.T)
		leave(c, client, from, to)
		require.NoError(c.T, client.Incr(ctx, harness.KeyIn(slot, "next")).Err())
		require.Equal(c.T, "1", c.Value(harness.KeyIn(slot, "next")), "new commands go to the new owner")
		require.Empty(c.T, last)
		require.Equal(c.T, 1, network.Open(from), "for the last command")
		network.Release(held)
		cmd := <-last
		require.NoError(c.T, cmd.Err())
		require.EqualValues(c.T, 1, cmd.Val())
		c.Eventually("its connections are closed", func() bool { return network.Open(from) == 0 })
		require.Empty(c.T, c.Events.TakeRetries())
	})
}

func TestSilentCommandOnALeavingNodeEndsWithTheReadTimeout(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const timeout = 5 * time.Second // the default read timeout
		slot := c.NewSlot()
		client, network := connectAlone(c)
		from, to, _ := c.OwnerAndOthers(slot)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Kind: clustertest.DropReply})
		last, start := make(chan error, 1), time.Now()
		go func() { last <- client.Incr(context.Background(), harness.KeyIn(slot, "last")).Err() }()
		c.Eventually("the command has run", func() bool { return c.Value(harness.KeyIn(slot, "last")) == "1" })
		leave(c, client, from, to)
		require.Empty(c.T, last)
		require.Positive(c.T, network.Open(from))
		harness.RequireUnknown(c.T, <-last)
		require.Equal(c.T, timeout, time.Since(start))
		synctest.Wait()
		require.Zero(c.T, network.Open(from))
	})
}

// A command without a read timeout waits on a node that has left the slot map. The command must fail after one to
// three minutes.
//
// The client waits at least one minute for replies from such a node. It notices that the minute is over only at the
// next refresh of the slot map, which can take up to two more minutes.
func TestEndlessCommandOnALeavingNodeEndsAfterAMinute(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const drain, refresh = time.Minute, 2 * time.Minute
		slot := c.NewSlot()
		client, network := connectAlone(c, func(o *slotmesh.Options) { o.RefreshInterval = 0 })
		from, to, _ := c.OwnerAndOthers(slot)
		lost := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "blpop"}, Kind: clustertest.Drop})
		popped := make(chan error, 1)
		go func() { popped <- client.BLPop(context.Background(), 0, harness.KeyIn(slot, "list")).Err() }()
		require.NoError(c.T, lost.Wait(c.T.Context(), 1))
		leave(c, client, from, to)
		left := time.Now()
		time.Sleep(drain - time.Second)
		require.Empty(c.T, popped)
		require.Positive(c.T, network.Open(from))
		harness.RequireUnknown(c.T, <-popped)
		require.LessOrEqual(c.T, time.Since(left), drain+refresh)
		synctest.Wait()
		require.Zero(c.T, network.Open(from))
	})
}

func TestBlockedCommandMovesFromALeavingNode(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		client, network := connectAlone(c)
		from, to, _ := c.OwnerAndOthers(slot)
		list := harness.KeyIn(slot, "list")
		popped := make(chan []string, 1)
		go func() { popped <- client.BLPop(ctx, 0, list).Val() }()
		c.Eventually("the command blocks", func() bool { return c.HasBlockedClient(from) })
		leave(c, client, from, to)
		c.Eventually("the command blocks on the new master", func() bool { return c.HasBlockedClient(to) })
		require.NoError(c.T, client.RPush(ctx, list, "x").Err())
		require.Equal(c.T, []string{list, "x"}, <-popped)
		c.Eventually("its connections are closed", func() bool { return network.Open(from) == 0 })
	})
}
