//go:build integration

package stateful_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// Many callers increment counters with Watch, while a replica replaces the
// master of each shard. No increment may be lost or counted twice.
func TestCountersWhileMastersAreReplaced(t *testing.T) {
	harness.Config{Replicas: 1}.Run(t, func(c *harness.Cluster) {
		c.Discard() // do not reuse this cluster: later tests expect the original masters
		masters := slices.Clone(c.Masters())
		slots := []uint16{harness.SlotOn(0), harness.SlotOn(1), harness.SlotOn(2)}
		count(c, slots, len(slots), func(shard int) {
			isReplica := func(addr string) bool { return masterOf(c, addr) == masters[shard] }
			replica := c.Addrs()[slices.IndexFunc(c.Addrs(), isReplica)]
			require.NoError(c.T, c.Promote(c.Context(), replica))
		})
	})
}

// masterOf returns the address of the master that the node at addr replicates. It returns "" if the node is a master
// itself.
func masterOf(c *harness.Cluster, addr string) string {
	role := c.MustDo(addr, "role").([]any)
	if role[0] != "slave" {
		return ""
	}
	return fmt.Sprintf("%v:%v", role[1], role[2])
}
