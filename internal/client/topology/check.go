package topology

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

const (
	// checkEvery is the minimum time between a check and the next one that CheckSoon starts.
	checkEvery = time.Second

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

// checks is the state of Tracker.Check.
type checks struct {
	master int                       // random, so that each client asks one master and all clients share the load
	begun  atomic.Pointer[time.Time] // start of the last check

	mu      sync.Mutex // guards the fields below
	summary []string   // the summaryFields of the last reply; nil before the first one
	loads   int        // how many of the next checks load the slot map without asking
}

// Check looks in the background for changes that no MOVED reply would show, such as a node that has left the cluster.
// It never waits.
//
// Check compares CLUSTER INFO of a master and of the given replicas with the last reply, and loads the slot map only
// if they differ. The size of that reply does not depend on the cluster. A master speaks for all masters, because it
// must lose its slots before it can leave. A replica can leave at any time.
//
// A plain server is asked for its role instead.
func (t *Tracker) Check(replicas ...string) {
	t.checks.begun.Store(new(time.Now()))
	known := t.known.Load()
	if t.IsEndpoint(known) {
		t.opts.Go(func(ctx context.Context) { t.checkEndpoint(ctx, known.Master(0)) })
		return
	}
	if !slices.ContainsFunc(known.Nodes(), func(n slotmap.Node) bool { return n.ID != "" }) {
		return // there is no map yet, or the servers have no cluster mode
	}
	t.opts.Go(func(ctx context.Context) {
		if !t.checks.takeLoad() {
			for _, addr := range append([]string{t.checkedMaster(known)}, replicas...) {
				t.compare(ctx, addr)
			}
			if !t.checks.takeLoad() {
				return
			}
		}
		t.RefreshSoon()
	})
}

// CheckSoon calls Check, unless the last check began less than a second ago.
func (t *Tracker) CheckSoon() {
	last := t.checks.begun.Load()
	if (last == nil || time.Since(*last) >= checkEvery) && t.checks.begun.CompareAndSwap(last, new(time.Now())) {
		t.Check()
	}
}

// checkedMaster returns the same master each time while it is available, so that checks need only one connection.
func (t *Tracker) checkedMaster(known *slotmap.Map) (addr string) {
	shards := known.Shards()
	for i := range shards {
		if addr = shards[(t.checks.master+i)%len(shards)].Master.Addr; t.opts.Available(addr) {
			break
		}
	}
	return addr
}

// compare asks the node at addr for its summary of the cluster, and notes how often the slot map must be loaded.
func (t *Tracker) compare(ctx context.Context, addr string) {
	ctx, cancel := t.limitQuery(ctx)
	defer cancel()
	cmd := redis.NewStringCmd(ctx, "cluster", "info")
	err := t.opts.Query(ctx, addr, cmd)
	_, replied := err.(redis.Error)
	summary := slices.DeleteFunc(strings.Split(cmd.Val(), "\r\n"), func(line string) bool {
		name, _, _ := strings.Cut(line, ":")
		return !slices.Contains(summaryFields, name)
	})

	c := &t.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	loads := 0
	switch {
	case replied && !t.opts.Temporary(err):
		loads = loadsAfterRefusal
	case err != nil, slices.Contains(summary, "cluster_state:fail"): // such a node may be cut off from the others
		loads = loadsAfterChange
	case c.summary == nil:
		c.summary, loads = summary, 1 // the slot map may be older than this first reply
	case !slices.Equal(c.summary, summary):
		c.summary, loads = summary, loadsAfterChange
	}
	c.loads = max(c.loads, loads)
}

// takeLoad reports whether a load of the slot map is due, and counts it.
func (c *checks) takeLoad() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := c.loads > 0
	c.loads = max(0, c.loads-1)
	return due
}
