package routing

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
)

// errMoved ends the connections for subscriptions when the address of a plain server leads to a new master.
var errMoved = errors.New("the address leads to a new master")

// hasSlots reports whether the keys of a command must be in one slot. If not, the router puts all keys into slot 0.
func (cl *cluster) hasSlots() bool { return !cl.noSlots.Load() }

// detectsSlots reports whether the seed may be a plain server without slots, or a node of a cluster.
func (o *Options) detectsSlots() bool { return o.Standalone && o.AllowStandalone }

// undecided reports whether a call must wait for the first slot map before it can tell the slots of its keys.
func (cl *cluster) undecided() bool { return cl.opts.detectsSlots() && cl.snapshot.Load() == nil }

// atEndpoint reports whether the client has one plain server, so each connection to its address may lead to another one.
func (cl *cluster) atEndpoint() bool { return cl.topology.IsEndpoint(cl.slotMap()) }

// isPlain reports whether the servers have no cluster mode, and so no IDs but their run IDs.
func (cl *cluster) isPlain() bool { return cl.opts.MasterName != "" || cl.atEndpoint() }

// neverWaits reports whether Options.NoStandaloneWait is in effect.
func (cl *cluster) neverWaits() bool {
	return cl.opts.NoStandaloneWait && cl.opts.Standalone && !cl.hasSlots()
}

// breakerTolerates lets calls that never wait dial as often as go-redis does with its default pool size. Behind an open
// breaker they would fail until the next probe, although the server is back.
func (cl *cluster) breakerTolerates(failures int) bool {
	return cl.neverWaits() && failures < 10*runtime.GOMAXPROCS(0)
}

// limitWait applies Options.NoStandaloneWait to the context of a call that has failed.
func (cl *cluster) limitWait(ctx context.Context) context.Context {
	if cl.neverWaits() && maxWaitOf(ctx) == 0 {
		return WithMaxWait(ctx, 0)
	}
	return ctx
}

func (cl *cluster) endpointOptions() topology.EndpointOptions {
	var checked atomic.Value // the run ID of the server in the last check
	return topology.EndpointOptions{
		Protocol: func(addr string) int {
			if h := cl.opts.poolOptions(addr).Handshake; h.OnConnect == nil { // which may have logged in after a refused HELLO
				return int(h.Protocol)
			}
			return 0
		},
		Query: func(ctx context.Context, addr string, cmd redis.Cmder) error {
			if err := cl.queryNode(ctx, cl.nodes.Master(addr), 0, cmd); err != nil {
				return err
			}
			return cmd.Err()
		},
		ReachesMaster: func(ctx context.Context, addr string) (string, bool) {
			return node.ReachesMaster(ctx, cl.opts.poolOptions(addr))
		},
		OnMaster: func(ctx context.Context, addr string) {
			n, at := cl.nodes.Master(addr), cl.subscribedAt.Load()
			if n == nil || at == nil {
				return
			}
			via, _ := n.Pool.Shared(n.Pool.OldestLane()) // it has just carried the check
			if via == nil || via.RunID.Load() == nil {
				return
			}
			// A mere difference is no move: the address may be balanced over several masters.
			if runID := cmp.Or(*via.RunID.Load(), addr); checked.Swap(runID) == at.RunID && at.ReplacedBy(runID) {
				cl.pubsub.Reconnect(errMoved)
			}
		},
		OnMove: func(addr, runID string) {
			cl.reconnect(addr)
			if cl.subscribedAt.Load().ReplacedBy(runID) { // the address may be meant to lead to replicas too
				cl.pubsub.Reconnect(errMoved)
			}
			if n := cl.nodes.Master(addr); n != nil {
				cl.recovered(n)
			}
		},
	}
}
