//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

const (
	shardChannels   = 200
	classicChannels = 20

	// noticed is the maximum time that the client needs to detect an unresponsive node.
	noticed = 2100 * time.Millisecond
)

// withReplicas is a cluster in which each master has a replica.
var withReplicas = harness.Config{Replicas: 1}

// The test publishes numbered messages to 220 channels while it moves their slots and fails over masters. It checks:
//   - Whenever messages are lost, the subscriber receives a new subscription confirmation, which serves as a warning.
//   - No message arrives twice without such a warning.
//   - Once the cluster has been stable for one second, every new message arrives.
func TestNothingIsLostInSilenceWhileTheClusterChanges(t *testing.T) {
	eachReader(t, nothingIsLostInSilenceWhileTheClusterChanges)
}

func nothingIsLostInSilenceWhileTheClusterChanges(t *testing.T, r reader) {
	rounds, interval := 1, 400*time.Millisecond
	if integration.Soak() {
		rounds, interval = 20, 50*time.Millisecond
	}
	testseed.Run(t, rounds, func(t *testing.T, seed uint64) {
		withReplicas.Embedded(t, func(c *harness.Cluster) { changeEverything(c, r, interval, rand.New(rand.NewPCG(seed, 0))) })
	})
}

func changeEverything(c *harness.Cluster, r reader, interval time.Duration, random *rand.Rand) {
	ctx, stop := context.WithCancel(c.T.Context()) // do not use c.Context(), because its timeout would end before the test does
	defer stop()
	c.SetLatency(time.Millisecond)
	var shard, classic []string
	for i := range shardChannels {
		shard = append(shard, fmt.Sprint("shard:", i))
	}
	for i := range classicChannels {
		classic = append(classic, fmt.Sprint("classic:", i))
	}
	j := r.keepJournal(c, topics{shard: shard, classic: classic})
	var p publisher
	for _, channel := range shard {
		p.publish(ctx, c, interval, c.Client.SPublish, channel)
	}
	for _, channel := range classic {
		p.publish(ctx, c, interval, c.Client.Publish, channel)
	}
	all := append(classic, shard...)
	requireLive(c, j, &p, all...)

	for i, at := range random.Perm(len(all)) {
		moveToAnotherMaster(c, random, hashtag.Slot(all[at]))
		time.Sleep(time.Duration(random.IntN(20)) * time.Millisecond)
		if i%20 == 0 {
			failOver(c, random)
		}
	}

	time.Sleep(time.Second)
	require.Zero(c.T, c.Client.Stats().PubSub.Interrupted)
	stop()
	c.Callers.Wait()
	for _, channel := range all {
		owner, err := c.Owner(c.Context(), hashtag.Slot(channel))
		require.NoError(c.T, err)
		command := "publish"
		if strings.HasPrefix(channel, "shard") {
			command = "spublish"
			require.Greater(c.T, j.of(channel).confirmations, 1, "the subscriber was told that %s has moved", channel)
		}
		n := p.next(channel)
		c.MustDo(owner, command, channel, n)
		c.Eventually("the last message", func() bool { return j.of(channel).last == n })
	}
	j.requireComplete(c, &p)
	c.T.Logf("%+v", c.Client.Stats().PubSub)
}

// moveToAnotherMaster moves a slot to a random master that does not serve it.
func moveToAnotherMaster(c *harness.Cluster, random *rand.Rand, slot uint16) {
	c.T.Helper()
	ctx := c.Context()
	from, err := c.Owner(ctx, slot)
	require.NoError(c.T, err)
	others := slices.DeleteFunc(nodesWithRole(c, "master"), func(addr string) bool { return addr == from })
	require.Len(c.T, others, len(c.Masters())-1)
	to := others[random.IntN(len(others))]
	require.NoError(c.T, c.Migrate(ctx, slot, to))
	owner, err := c.Owner(ctx, slot)
	require.NoError(c.T, err)
	require.Equal(c.T, to, owner, "the owner of slot %d", slot)
}

// nodesWithRole asks the nodes for their roles, because the slot map of the
// client may be outdated after a failover.
func nodesWithRole(c *harness.Cluster, role string) (addrs []string) {
	for _, addr := range c.Addrs() {
		if c.MustDo(addr, "role").([]any)[0] == role {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// failOver promotes a random replica. In some calls, chosen at random, it makes the old master unavailable during the
// failover.
func failOver(c *harness.Cluster, random *rand.Rand) {
	c.T.Helper()
	ctx := c.Context()
	replicas := nodesWithRole(c, "slave")
	replica := replicas[random.IntN(len(replicas))]
	role := c.MustDo(replica, "role").([]any)
	master := fmt.Sprintf("%v:%v", role[1], role[2])
	outage := random.IntN(len(harness.Outages) + 1)
	if outage == len(harness.Outages) {
		require.NoError(c.T, c.Faults.Promote(ctx, replica))
		return
	}
	require.NoError(c.T, harness.Outages[outage].Begin(c, master))
	// Keep the master unavailable until the client has noticed the outage. A paused embedded node, unlike a real one,
	// drops the messages that other nodes send to it. The client warns the subscriber about lost messages only if it
	// has noticed the outage. A loss without a warning would fail the test.
	time.Sleep(noticed + time.Duration(random.IntN(2000))*time.Millisecond)
	require.NoError(c.T, c.Faults.Promote(ctx, replica))
	time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
	require.NoError(c.T, harness.Outages[outage].End(c, master))
}
