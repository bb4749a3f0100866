package routing

import (
	"bytes"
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
func (r *Router) hasSlots() bool { return !r.noSlots.Load() }

// detectsSlots reports whether the seed may be a plain server without slots, or a node of a cluster.
func (o *Options) detectsSlots() bool { return o.Standalone && o.AllowStandalone }

// undecided reports whether a call must wait for the first slot map before it can tell the slots of its keys.
func (r *Router) undecided() bool { return r.opts.detectsSlots() && r.snapshot.Load() == nil }

// afterFirstMap calls run once there is a slot map. If none comes, cmds fail. A long wait is reported as a slow call of its
// own, because the time of the real one begins afterwards.
func (r *Router) afterFirstMap(ctx context.Context, run func(context.Context) error, cmds ...redis.Cmder) error {
	c, ops := new(call), make(opRound, len(cmds))
	for i, cmd := range cmds {
		ops[i] = &Op{Cmd: cmd, Slot: AnySlot}
	}
	held, release, err := r.Hold(ctx)
	if err == nil {
		defer release()
		err = r.awaitStart(held, c)
	}
	if err != nil {
		return r.failAtStart(ctx, c, &ops, err)
	}
	r.report(ctx, c, &ops, nil, nil)
	return run(held)
}

// atEndpoint reports whether the client has one plain server, so each connection to its address may lead to another one.
func (r *Router) atEndpoint() bool { return r.topology.IsEndpoint(r.SlotMap()) }

// neverWaits reports whether Options.NoStandaloneWait is in effect.
func (r *Router) neverWaits() bool {
	return r.opts.NoStandaloneWait && r.opts.Standalone && !r.hasSlots()
}

// breakerTolerates lets calls that never wait dial as often as go-redis does with its default pool size. Behind an open
// breaker they would fail until the next probe, although the server is back.
func (r *Router) breakerTolerates(failures int) bool {
	return r.neverWaits() && failures < 10*runtime.GOMAXPROCS(0)
}

// limitWait applies Options.NoStandaloneWait to the context of a call that has failed.
func (r *Router) limitWait(ctx context.Context) context.Context {
	if r.neverWaits() && maxWaitOf(ctx) == 0 {
		return WithMaxWait(ctx, 0)
	}
	return ctx
}

func (r *Router) endpointOptions() topology.EndpointOptions {
	var checked atomic.Value // the run ID of the server in the last check
	return topology.EndpointOptions{
		Protocol: func(addr string) int {
			if h := r.opts.poolOptions(addr).Handshake; h.OnConnect == nil { // which may have logged in after a refused HELLO
				return int(h.Protocol)
			}
			return 0
		},
		Query: func(ctx context.Context, addr string, cmd redis.Cmder) error {
			if err := r.queryNode(ctx, r.nodes.Master(addr), 0, cmd); err != nil {
				return err
			}
			return cmd.Err()
		},
		ReachesMaster: func(ctx context.Context, addr string) (string, bool) {
			return node.ReachesMaster(ctx, r.opts.poolOptions(addr))
		},
		OnMaster: func(ctx context.Context, addr string) {
			n, at := r.nodes.Master(addr), r.subscribedAt.Load()
			if n == nil || at == nil {
				return
			}
			// A mere difference is no move: the address may be balanced over several masters.
			if runID, err := r.runID(ctx, n); err == nil && checked.Swap(runID) == at.RunID && at.ReplacedBy(runID) {
				r.pubsub.Reconnect(errMoved)
			}
		},
		OnMove: func(addr, runID string) {
			r.reconnect(addr)
			if r.subscribedAt.Load().ReplacedBy(runID) { // the address may be meant to lead to replicas too
				r.pubsub.Reconnect(errMoved)
			}
			if n := r.nodes.Master(addr); n != nil {
				r.recovered(n)
			}
		},
	}
}

// runID returns the run ID of the plain server n, or its address if it does not tell. The address alone does not name
// the server, because it leads to another one after a failover or a restart.
func (r *Router) runID(ctx context.Context, n *node.Node) (string, error) {
	dials := n.Pool.Dials()
	if run := n.Run.Load(); run != nil && run.Dials == dials {
		return run.ID, nil
	}
	info := redis.NewStringCmd(ctx, "info", "server")
	op := &Op{Cmd: info, Flags: Repeatable}
	if r.opts.MasterName != "" {
		op.rare = &rareState{only: n}
	}
	if err := r.Run(context.WithValue(ctx, heldKey{}, r), []*Op{op}); err != nil && !isFinalReply(err) {
		return "", err
	}
	id := node.Identity{RunID: n.Addr}
	id.ReadInfo(info.Val())
	n.Run.Store(&node.Run{ID: id.RunID, Dials: dials})
	return id.RunID, nil
}

// setAside makes request i share the fate of an earlier write of its exchange, if a former master has refused that write
// and request i has had no effect. It returns nil otherwise. `last` is the index of the request's reply.
//
// A read has missed the write. If its reply counted, the write could not be sent to the new master, because the two
// would have run in the wrong order. A message that nobody has received would be lost.
func (e *exchange) setAside(i, last int, write *Op) *Op {
	to := e.round.route(i)
	if to.once || to.op != nil && len(to.op.Tx) > 0 || e.pinned || isErrorReply(e.wire.Reply(last)) {
		return nil
	}
	// A node of a cluster counts only its own subscribers. But it answers a write to a key with MOVED, not with READONLY.
	unheard := write.Slot != AnySlot && isPublish(to.command()) && string(e.wire.Reply(last)) == ":0\r\n"
	if to.flags&Repeatable == 0 && !unheard {
		return nil
	}
	op := e.round.Op(i)
	e.settle(op, write.res)
	op.retry.setAside, op.retry.doubt = bytes.Clone(e.wire.Reply(last)), write.res.err // it has run, so it never counts as not executed
	return op
}

// awaitsMaster reports whether op was refused by a replica, and will be sent again.
func (op *Op) awaitsMaster() bool {
	return op.res.answered && !op.res.executed && op.res.fault == FaultReadOnly &&
		(op.Flags&Distrusted == 0 || op.believes(parseReply(op.res.err.Error())))
}

// restoreReads gives the reads that were set aside their replies, if no master was found.
func (r *Router) restoreReads(ops []*Op) {
	for _, op := range ops {
		if s := op.retry; s != nil && s.setAside != nil && op.res.fault == FaultReadOnly && !op.res.executed {
			op.setErr(r.decoder.Reply(op.Cmd, s.setAside, false), Done)
		}
	}
}
