//go:build integration

package sharding_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// The client sends a command to an address, and gets a MOVED to that same address. This means that the client's
// connection leads to the wrong node, for example because a DNS entry has changed since the dial. The client must dial
// again, so that the hostname is resolved again.
func TestMovedToTheSameAddressDialsAgain(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		from, to, _ := c.OwnerAndOthers(slot)
		network := c.NewNetwork()
		client := c.Connect(network.Use, func(o *slotmesh.Options) { o.Addrs = []string{to} })
		dialed := network.Dials(from)
		network.Misdirect(from, to) // affects only the next dial
		require.EqualValues(c.T, 1, client.Incr(ctx, harness.KeyIn(slot, "n")).Val())
		require.Equal(c.T, []routing.Redirect{{Op: "incr", Slot: slot, From: from, To: from, Hop: 1}}, c.Events.TakeRedirects())
		require.GreaterOrEqual(c.T, network.Dials(from), dialed+2, "a query for the map may dial too")
		require.EqualValues(c.T, 2, client.Incr(ctx, harness.KeyIn(slot, "n")).Val())
		require.Empty(c.T, c.Events.TakeRedirects())
		require.Empty(c.T, c.Events.TakeRetries())
	})
}

func TestMovedToTheSameAddressLetsTheOldConnectionFinish(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		from, _, _ := c.OwnerAndOthers(slot)
		moved, slow := harness.KeyIn(slot, "moved"), harness.KeyIn(slot, "slow")
		require.NoError(c.T, c.Client.Set(ctx, moved, "v", 0).Err())
		c.Faults.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "get"}, Kind: clustertest.Answer, Delay: 10 * time.Millisecond,
			Reply: fmt.Sprintf("-MOVED %d %s\r\n", slot, from),
		})
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Delay: time.Second})
		dialed, start := c.Network.Dials(from), time.Now()
		got := make(chan string, 1)
		go func() { got <- c.Client.Get(ctx, moved).Val() }()
		time.Sleep(5 * time.Millisecond)
		incremented := make(chan error, 1)
		go func() { incremented <- c.Client.Incr(ctx, slow).Err() }()
		require.Equal(c.T, "v", <-got)
		require.Equal(c.T, 10*time.Millisecond, time.Since(start), "on a new connection")
		require.GreaterOrEqual(c.T, c.Network.Dials(from), dialed+1)
		require.NoError(c.T, <-incremented, "the old connection still delivers its reply")
		require.Equal(c.T, "1", c.Value(slow))
		require.Zero(c.T, c.Client.Stats().Retries)
	})
}

func TestMovedToTheSameAddressRarelyDials(t *testing.T) {
	harness.Config{Client: harness.NoRetries}.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		from, _, _ := c.OwnerAndOthers(slot)
		c.Faults.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "incr"}, Count: -1, Kind: clustertest.Answer,
			Reply: fmt.Sprintf("-MOVED %d %s\r\n", slot, from),
		})
		dialed := c.Network.Dials(from)
		var callers sync.WaitGroup
		for range 50 {
			callers.Go(func() {
				if err := c.Client.Incr(c.T.Context(), harness.KeyIn(slot, "n")).Err(); !errors.Is(err, slotmesh.ErrTooManyRedirects) {
					c.T.Errorf("a circle of one: %v", err)
				}
			})
		}
		callers.Wait()
		require.LessOrEqual(c.T, c.Network.Dials(from)-dialed, 5, "300 MOVED, few dials")
	})
}
