//go:build integration

package client_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A master that answers TRYAGAIN is available. Its replica would report the key that has moved as missing.
func TestReadStaysWithTheMasterOfAMovingSlot(t *testing.T) {
	for from, zones := range map[routing.ReadFrom][]string{routing.PreferMaster: nil, routing.PreferZone: {"a", "a", "a", "b", "b", "b"}} {
		embedded(t, harness.Config{Replicas: 1, Zones: zones}, func(c *cluster) {
			slot := c.NewSlot()
			tag := "{" + hashtag.ForSlot(slot) + "}"
			keys := []string{tag + "a", tag + "b", harness.KeyOn(1, "0")}
			require.NoError(c.T, c.Client.MSet(c.Context(), keys[0], keys[0], keys[1], keys[1]).Err())
			c.OpenSlot(slot, 1)

			values, err := c.Client.MGet(c.Context(), keys...).Result()
			require.NoError(c.T, err)
			require.Equal(c.T, []any{keys[0], keys[1], keys[2]}, values, from)
			err = c.Client.MGet(slotmesh.WithMaxWait(c.Context(), 100*time.Millisecond), keys[:2]...).Err()
			require.ErrorContains(c.T, err, "TRYAGAIN", from)
		}, zoned("a", from))
	}
}

func TestPreferMasterLeavesTheMasterOnlyIfThatIsUnavailable(t *testing.T) {
	answer := func(text string) clustertest.Fault {
		return clustertest.Fault{Kind: clustertest.Answer, Reply: "-" + text + "\r\n"}
	}
	for name, tc := range map[string]struct {
		fault     clustertest.Fault
		atReplica int
	}{
		"closed connection":   {fault: clustertest.Fault{Kind: clustertest.Reset}},
		"expired login":       {fault: answer("NOAUTH Authentication required.")},
		"MOVED without host":  {fault: answer(fmt.Sprintf("MOVED %d ?:7000", harness.SlotOn(0)))},
		"loading":             {fault: answer(harness.Loading), atReplica: 2},
		"busy with a script":  {fault: answer(harness.Busy), atReplica: 2},
		"without its cluster": {fault: answer(harness.ClusterDown), atReplica: 2},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, oneReplica, func(c *cluster) {
				tc.fault.Match = clustertest.Selector{Addr: c.Masters()[0], Command: "get"}
				c.Faults.Fault(tc.fault)
				c.reads(c.Context(), 0, 2)
				require.Equal(c.T, tc.atReplica, c.requestsTo(c.replicas(0)[0], "get"))
			}, readingFrom(routing.PreferMaster))
		})
	}
}

func TestPreferMasterStaysWithTheMasterIfOneConnectionStalls(t *testing.T) {
	embedded(t, oneReplica, func(c *cluster) {
		c.reads(c.Context(), 0, 1)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: c.Masters()[0], Command: "get"}, Delay: 2 * time.Second})
		for range 2 { // the second read is behind the first
			c.StartReads(0)
		}
		c.Callers.Wait()
		c.requireOnly(byMasters, "get")
	}, readingFrom(routing.PreferMaster))
}

func TestPreferMasterLoadsAMissingScriptAtTheMaster(t *testing.T) {
	embedded(t, oneReplica, func(c *cluster) {
		sha := c.Client.ScriptLoad(c.Context(), "return 1").Val()
		c.MustDo(c.Masters()[0], "script", "flush")
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "evalsha_ro"}, Kind: clustertest.Reset})
		require.NoError(c.T, c.Client.EvalShaRO(c.Context(), sha, []string{harness.KeyOn(0, "0")}).Err())
		c.requireOnly(byMasters, "evalsha_ro")
	}, readingFrom(routing.PreferMaster))
}

func TestPreferMasterMovesAReadWhoseMasterDies(t *testing.T) {
	embedded(t, oneReplica, func(c *cluster) {
		held := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: c.Masters()[0], Command: "get"}, Kind: clustertest.Drop})
		read := make(chan *redis.StringCmd)
		go func() { read <- c.Client.Get(c.Within(50*time.Millisecond), harness.KeyOn(0, "0")) }()
		require.NoError(c.T, held.Wait(c.Context(), 1))
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		require.NoError(c.T, (<-read).Err())
	}, readingFrom(routing.PreferMaster))
}

// A proxy accepts connections for a dead master, and then closes them. Without a handshake, no dial ever fails.
func TestPreferMasterLeavesAMasterThatClosesEveryConnection(t *testing.T) {
	closing := clustertest.Fault{Kind: clustertest.Reset, Count: 2}
	for name, tc := range map[string]struct {
		faults    []clustertest.Fault
		atReplica int
	}{
		"twice":        {faults: []clustertest.Fault{closing}},
		"not in a row": {faults: []clustertest.Fault{closing, {Kind: clustertest.Answer, Reply: "-TRYAGAIN Multiple keys request during rehashing of slot\r\n"}, {Kind: clustertest.Reset}}},
		"always":       {faults: []clustertest.Fault{{Kind: clustertest.Reset, Count: -1}}, atReplica: 1},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, oneReplica, func(c *cluster) {
				for _, fault := range tc.faults {
					fault.Match = clustertest.Selector{Addr: c.Masters()[0], Command: "get"}
					c.Faults.Fault(fault)
				}
				c.reads(c.Context(), 0, 1)
				require.Equal(c.T, tc.atReplica, c.requestsTo(c.replicas(0)[0], "get"))
			}, readingFrom(routing.PreferMaster))
		})
	}
}
