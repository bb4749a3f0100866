//go:build integration

package stateful_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestStalledNodeLosesNoMessages(t *testing.T) {
	eachReader(t, stalledNodeLosesNoMessages)
}

func stalledNodeLosesNoMessages(t *testing.T, r reader) {
	for _, stall := range []time.Duration{1500 * time.Millisecond, 3 * time.Second, 7 * time.Second} {
		t.Run(fmt.Sprint(stall), func(t *testing.T) {
			harness.Config{Elect: true}.Embedded(t, func(c *harness.Cluster) {
				in := r.listen(c, classicChannel("news"))
				j := r.keepJournal(c, classicChannel("news"))
				home, sent := subscriberNodes(c)[0], 0
				publishFor := func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
						sent++
						c.MustDo(otherMaster(c, home), "publish", "news", sent)
					}
				}
				publishFor(time.Second)
				resume := c.PauseNodes(home)
				publishFor(stall)
				if stall > noticed {
					require.Equal(t, 1, in.count(strconv.Itoa(sent)), "another node delivers during the stall")
				}
				resume()
				publishFor(3 * time.Second)

				for n := 1; n <= sent; n++ {
					require.Positive(t, in.count(strconv.Itoa(n)), "message %d", n)
				}
				require.Equal(t, 1, in.count(strconv.Itoa(sent)))
				j.mu.Lock()
				defer j.mu.Unlock()
				require.Empty(t, j.errors, "a confirmation precedes the messages that come again")
				require.Empty(t, j.late, "and those that come late")
				require.Equal(t, map[reader]int{throughPubSub: 2, throughMessages: 1}[r], c.Client.Stats().PubSub.Conns)
			})
		})
	}
}

// When the master continues, it runs the commands that have waited before any new subscription could reach it.
func TestShardChannelKeepsItsConnectionWhileItsMasterStalls(t *testing.T) {
	eachReader(t, shardChannelKeepsItsConnectionWhileItsMasterStalls)
}

func shardChannelKeepsItsConnectionWhileItsMasterStalls(t *testing.T, r reader) {
	electing.Embedded(t, func(c *harness.Cluster) {
		master, channel := c.Masters()[0], harness.KeyOn(0, "feed")
		in := r.listen(c, shardChannel(channel))
		resume := c.PauseNodes(master)
		c.Callers.Go(func() { _, _ = c.Do(c.Context(), master, "spublish", channel, "waited") })
		time.Sleep(12 * time.Second)
		require.Equal(t, 1, c.Client.Stats().PubSub.Interrupted)
		resume()
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, in.count("waited"))
		require.Zero(t, c.Client.Stats().PubSub.Interrupted)
		require.Len(t, c.Requests("ssubscribe"), 1)
	})
}

func TestDeadConnectionToAWorkingNodeIsReplaced(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		channel := harness.KeyOn(0, "feed")
		ps := c.Client.SSubscribe(c.Context(), channel, harness.KeyOn(0, "trigger"))
		in := listen(c, ps)
		held := c.Network.HoldReplies("sunsubscribe")
		defer c.Network.Release(held)
		require.NoError(t, ps.SUnsubscribe(c.Context(), harness.KeyOn(0, "trigger")))
		time.Sleep(8 * time.Second)
		require.EqualValues(t, 1, c.Client.Stats().PubSub.Resubscribed)
		requirePrompt(c, in, c.Masters()[0], "spublish", channel)
	})
}
