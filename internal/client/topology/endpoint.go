package topology

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/slotmap"
)

// EndpointOptions let a Tracker follow the address of a plain server, such as the primary endpoint of a managed service.
// After a failover, new connections reach the new master, but open ones stay at the old master, which is a replica now.
type EndpointOptions struct {
	// Protocol returns the version of RESP that the connections to addr ask for, or 0 if they may have another one.
	Protocol func(addr string) int
	// Query is like Options.Query, but uses the oldest connection that commands use.
	Query func(ctx context.Context, addr string, cmd redis.Cmder) error
	// ReachesMaster reports whether a new connection to addr reaches a master, and the run ID if that tells it.
	ReachesMaster func(ctx context.Context, addr string) (runID string, ok bool)
	// OnMaster is called when a check has found the connections for commands at a master. If they were lost and opened
	// again, that may be another server than the one that has the subscriptions.
	OnMaster func(ctx context.Context, addr string)
	// OnMove is called when open connections to addr have led to a replica, and new ones lead to a master.
	OnMove func(addr, runID string)
}

type endpoint struct {
	following atomic.Bool  // the goroutine of FollowEndpoint is running
	skips     atomic.Int32 // how many of the next checks ask nothing, because the server does not tell its role
}

// maxEndpointPause limits the pause between two connections that look for the master. The address may be meant to lead
// to a replica.
const maxEndpointPause = time.Minute

// IsEndpoint reports whether the slot map stands for the one address of a plain server.
func (t *Tracker) IsEndpoint(slots *slotmap.Map) bool {
	if !t.opts.Standalone && !t.opts.AllowStandalone || t.opts.Sentinel != nil || t.opts.Load != nil {
		return false
	}
	nodes := slots.Nodes()
	return len(nodes) == 1 && nodes[0].ID == ""
}

// FollowEndpoint is called when a server that the client uses as a master has turned out to be a replica. If that is a
// plain server, the Tracker looks in the background until its address leads to a master again.
func (t *Tracker) FollowEndpoint() {
	known := t.known.Load()
	if !t.IsEndpoint(known) || t.endpoint.following.Swap(true) {
		return
	}
	t.opts.Go(func(ctx context.Context) {
		defer t.endpoint.following.Store(false)
		addr := known.Master(0)
		for begun := time.Now(); ; {
			if runID, ok := t.opts.Endpoint.ReachesMaster(ctx, addr); ok {
				t.opts.Endpoint.OnMove(addr, runID)
				break
			}
			if sleep.For(ctx, min(max(checkEvery, time.Since(begun)/4), maxEndpointPause)) != nil {
				return
			}
		}
		_ = sleep.For(ctx, checkEvery) // the old connections may still deliver refusals
	})
}

// checkEndpoint asks the server for its role. A replica accepts PUBLISH and subscriptions, so a client that does not
// write gets no READONLY.
func (t *Tracker) checkEndpoint(ctx context.Context, addr string) {
	if t.endpoint.skips.Load() > 0 {
		t.endpoint.skips.Add(-1)
		return
	}
	ctx, cancel := t.limitQuery(ctx)
	defer cancel()
	switch role, err := t.endpointRole(ctx, addr); {
	case role == "slave" || role == "replica":
		t.FollowEndpoint()
	case role == "master":
		t.opts.Endpoint.OnMaster(ctx, addr)
	case !t.mayAnswerLater(err):
		t.endpoint.skips.Store(loadsAfterRefusal)
	}
}

// endpointRole tries HELLO first, which no ACL can refuse. With the version that the connection has, it changes nothing.
func (t *Tracker) endpointRole(ctx context.Context, addr string) (role string, err error) {
	if protocol := t.opts.Endpoint.Protocol(addr); protocol != 0 {
		hello := redis.NewCmd(ctx, "hello", protocol)
		err = t.opts.Endpoint.Query(ctx, addr, hello)
		if role = textOf(hello.Val(), "role"); role != "" || t.mayAnswerLater(err) {
			return role, err
		}
	}
	cmd := redis.NewSliceCmd(ctx, "role")
	if err = t.opts.Endpoint.Query(ctx, addr, cmd); len(cmd.Val()) > 0 {
		role, _ = cmd.Val()[0].(string)
	}
	return role, err
}
