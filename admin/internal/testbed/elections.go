package testbed

import (
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// AwaitVoters waits until a bare CLUSTER FAILOVER can succeed: all nodes have the same epoch, and lasting bus links to each other.
//
// A join can leave a second handshake between two nodes, which closes their first link. Until they have a new one, a replica
// refuses the command, or misses a vote. Admin.Failover waits for the links itself.
func (b *Bed) AwaitVoters() {
	b.Helper()
	b.Await(func() error {
		epochs := map[int64]string{}
		for _, n := range b.Health().Nodes {
			view := fmt.Sprint(b.Do(n.Addr, "CLUSTER", "NODES"))
			if strings.Contains(view, "handshake") || strings.Contains(view, "disconnected") {
				return fmt.Errorf("%s is not linked to all nodes:\n%s", n.Addr, view)
			}
			epochs[survey.ParseInfo(fmt.Sprint(b.Do(n.Addr, "CLUSTER", "INFO"))).Int("cluster_current_epoch")] = n.Addr
		}
		if len(epochs) > 1 {
			return fmt.Errorf("the nodes have different epochs: %v", epochs)
		}
		return nil
	})
}
