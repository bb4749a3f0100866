package topology

import (
	"context"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
	"github.com/slotmesh/slotmesh/slotmap"
)

const (
	// loadsAfterChange is how many checks load the slot map after a change. One is not enough: the epoch rises when an
	// election begins, and the nodes learn of its result one after the other.
	loadsAfterChange = 5

	// loadsAfterRefusal is how many checks load the slot map after a node has refused CLUSTER INFO. Each refusal is an
	// entry in the ACL log.
	loadsAfterRefusal = 600
)

// summaryFields are the fields of CLUSTER INFO that change when a node joins, leaves, or becomes a master. In a quiet
// cluster, all nodes have the same values.
var summaryFields = []string{"cluster_state", "cluster_known_nodes", "cluster_size", "cluster_current_epoch"}

// checks is the state of clusterSource.check.
type checks struct {
	master int // random, so that each client asks one master and all clients share the load

	mu      sync.Mutex // guards the fields below
	summary []string   // the summaryFields of the last reply; nil before the first one
	loads   int        // how many of the next checks load the slot map without asking
}

// check compares CLUSTER INFO of a master and of the given replicas with the last reply, and loads the slot map only
// if they differ. The size of that reply does not depend on the cluster. A master speaks for all masters, because it
// must lose its slots before it can leave. A replica can leave at any time.
func (c *clusterSource) check(ctx context.Context, known *slotmap.Map, master string, replicas []string) {
	if !slices.ContainsFunc(known.Nodes(), func(n slotmap.Node) bool { return n.ID != "" }) {
		return // the servers have no cluster mode
	}
	if master == "" || !c.opts.Available(master) {
		master = c.checkedMaster(known)
	}
	if !c.checks.takeLoad() {
		for _, addr := range append([]string{master}, replicas...) {
			c.compare(ctx, addr)
		}
		if !c.checks.takeLoad() {
			return
		}
	}
	_ = c.Refresh(ctx) // Options.Refresh.OnRefresh reports the error
}

// checkedMaster returns the same master each time while it is available, so that checks need only one connection.
func (c *clusterSource) checkedMaster(known *slotmap.Map) (addr string) {
	shards := known.Shards()
	for i := range shards {
		if addr = shards[(c.checks.master+i)%len(shards)].Master.Addr; c.opts.Available(addr) {
			break
		}
	}
	return addr
}

// compare asks the node at addr for its summary of the cluster, and notes how often the slot map must be loaded.
func (c *clusterSource) compare(ctx context.Context, addr string) {
	ctx, cancel := c.limitQuery(ctx)
	defer cancel()
	cmd := redis.NewStringCmd(ctx, "cluster", "info")
	err := c.opts.Query(ctx, addr, cmd)
	_, replied := err.(redis.Error)
	summary := make([]string, len(summaryFields))
	for i, name := range summaryFields {
		summary[i] = serverinfo.Field(cmd.Val(), name)
	}

	state := &c.checks
	state.mu.Lock()
	defer state.mu.Unlock()
	loads := 0
	switch {
	case replied && !c.opts.Temporary(err):
		loads = loadsAfterRefusal
	case err != nil, serverinfo.Field(cmd.Val(), "cluster_state") == "fail": // such a node may be cut off from the others
		loads = loadsAfterChange
	case state.summary == nil:
		state.summary, loads = summary, 1 // the slot map may be older than this first reply
	case !slices.Equal(state.summary, summary):
		state.summary, loads = summary, loadsAfterChange
	}
	state.loads = max(state.loads, loads)
}

// takeLoad reports whether a load of the slot map is due, and counts it.
func (c *checks) takeLoad() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := c.loads > 0
	c.loads = max(0, c.loads-1)
	return due
}
