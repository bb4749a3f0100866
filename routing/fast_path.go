package routing

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/command"
	"github.com/slotmesh/slotmesh/internal/conn"
	"github.com/slotmesh/slotmesh/internal/node"
	"github.com/slotmesh/slotmesh/internal/placement"
	"github.com/slotmesh/slotmesh/internal/resp"
)

// fastCall holds the state of a call on the fast path. The fast path handles the most common case: one small command
// goes to the master of its slot, and the first attempt succeeds. If the attempt fails, the call continues on the
// general path.
//
// The fast path is faster because it uses less memory per call. With many callers, the general path needs up to 19 %
// more CPU time per command.
type fastCall struct {
	wire      conn.Exchange
	conn      *conn.Conn
	node      *node.Node
	snap      *placement.Snapshot
	info      *command.Info
	slot      uint16
	expected  node.Size // size class of the node's last reply to an identical request
	recovered uint64    // value of the node's Recoveries counter when the call began
	begun     time.Time // start time; only set if the latency is measured
	broken    error     // the error that prevented a reply

	unknownRead uint64 // requestHash of the command if it is a read that Pool.SmallReads does not list yet; otherwise 0
	keys        []int  // reusable memory for the positions of the keys
}

// maxFastRequest is the maximum size of a request on the fast path, in bytes.
const maxFastRequest = 16 << 10

// maxFastArgs is the maximum number of arguments for a multi-key command on the fast path. Longer commands, such as a
// large MGET or DEL, usually span several slots, so trying the fast path would waste time.
const maxFastArgs = 16

// fastCalls is a pool of reusable fastCall values.
type fastCalls struct{ idle sync.Pool }

func (fs *fastCalls) get() *fastCall {
	if f, ok := fs.idle.Get().(*fastCall); ok {
		return f
	}
	return &fastCall{}
}

// put stores f for reuse. The exchange of f must no longer be in use by a connection.
func (fs *fastCalls) put(f *fastCall) {
	f.wire.Reset()
	f.begun = time.Time{}
	f.release()
	fs.idle.Put(f)
}

// release removes the references that would keep a connection or an old slot map in memory.
func (f *fastCall) release() { f.conn, f.node, f.snap = nil, nil, nil }

// submitFast submits cmd on the fast path. If it succeeds, the call counts as running, and the caller must end the
// call with completeFast or continueSlow.
//
// submitFast returns nil if cmd is not suitable for the fast path, or cannot be submitted without waiting.
func (r *Router) submitFast(ctx context.Context, cmd redis.Cmder) *fastCall {
	f := r.fastCalls.get()
	if ctx == nil || !r.prepareFast(ctx, cmd, f) {
		r.fastCalls.put(f)
		return nil
	}
	here := r.perCPU.Current()
	if here.Fast.Add(1)%sampled == 0 {
		f.begun = time.Now()
	}
	if !r.admits(ctx) || r.ended(ctx) != nil || f.conn.Submit(&f.wire) != nil {
		here.Fast.Add(-1)
		r.fastCalls.put(f)
		return nil
	}
	return f
}

// prepareFast selects the node and the connection for cmd, and encodes the request. It returns false if cmd is not
// suitable for the fast path, or if no connection is open.
func (r *Router) prepareFast(ctx context.Context, cmd redis.Cmder, f *fastCall) bool {
	args := cmd.Args()
	info, known := command.LookupArgs(args)
	if !known || !fitsFastPath(info, args) || cmd.NoRetry() || r.trace.times() {
		return false
	}
	isRead := info.Flags&command.ReadOnly != 0
	if isRead && r.readFrom(ctx) != ReadMaster {
		return false
	}
	slot, ok := f.slotOf(info, args)
	snap := r.snapshot.Load()
	if !ok || snap == nil {
		return false
	}
	at := snap.Slots.Index(slot)
	if at < 0 {
		return false
	}
	n := snap.Masters[at]
	if f.recovered = n.Recoveries.Load(); n.Pool.Unavailable() != nil {
		return false
	}
	f.info, f.slot, f.snap, f.node = info, slot, snap, n
	if f.conn = f.chooseConn(ctx, cmd, isRead); f.conn == nil {
		return false
	}
	x := &f.wire
	x.WaitsAtOnce, x.Repeatable = true, isRead && f.conn.Accepts(true)
	var err error
	x.Request, err = resp.AppendRequest(x.Request, args)
	return err == nil && len(x.Request) <= maxFastRequest // check the real size: fitsFastPath only estimates it, and a float can have hundreds of digits
}

// slotOf returns the slot of a command's keys. It returns false if there is no key, or more than one slot.
func (f *fastCall) slotOf(info *command.Info, args []any) (slot uint16, ok bool) {
	var err error
	if info.Key > 0 {
		slot, err = command.KeySlot(args[info.Key])
		return slot, err == nil
	}
	if f.keys, err = info.AppendKeys(f.keys[:0], args); err != nil {
		return 0, false
	}
	for i, at := range f.keys {
		next, err := command.KeySlot(args[at])
		if err != nil || i > 0 && next != slot {
			return 0, false
		}
		slot = next
	}
	return slot, len(f.keys) > 0
}

// fitsFastPath reports whether a command is small and may use a shared connection.
func fitsFastPath(info *command.Info, args []any) bool {
	if info.Flags&command.Shared == 0 || len(args) < max(info.Arity, -info.Arity) {
		return false
	}
	if info.Key == 0 && len(args) > maxFastArgs {
		return false
	}
	const overhead = 32 // bytes for a typical number or for the RESP header of a string
	size := overhead
	for _, arg := range args {
		size += overhead
		switch arg := arg.(type) {
		case string:
			size += len(arg)
		case []byte:
			size += len(arg)
		case int, int64, uint64, float64, bool:
		default:
			return false // the size of such an argument is not known before it is encoded
		}
	}
	return size <= maxFastRequest
}

// completeFast decodes the reply into cmd and ends the call. Do not use f after the call has ended.
//
// An error reply does not end the call. In that case completeFast returns done == false.
func (r *Router) completeFast(cmd redis.Cmder, f *fastCall) (err error, done bool) {
	reply := f.wire.Reply(0)
	if isErrorReply(reply) { // check here, because the decoder would store an error reply as the value of a raw command
		return nil, false
	}
	err = r.decoder.Reply(cmd, reply, f.wire.OwnsMemory(0))
	if err != nil && err != redis.Nil {
		return err, false
	}
	if r.cache != nil && f.info.Flags&command.ReadOnly == 0 {
		r.invalidate(int(f.slot), cmd)
	}
	if f.unknownRead != 0 || f.expected != node.Small || f.wire.Largest() >= node.LargeBytes {
		f.noteSize(cmd)
	}
	if !f.begun.IsZero() {
		f.node.Latency.AddSingle(time.Since(f.begun))
		r.stats.slots[f.slot].Add(1)
	}
	r.fastCalls.put(f)
	r.leave()
	return err, true
}

// continueSlow takes over a call whose attempt on the fast path has failed, and handles its retries and redirections.
func (r *Router) continueSlow(ctx context.Context, cmd redis.Cmder, f *fastCall) error {
	defer r.leave()
	c := r.calls.get()
	c.one[0] = request{cmd: cmd, slot: int32(f.slot), flags: opFlags(f.info.Flags)}
	c.commands = commandRound{all: c.one[:1], decoder: &r.decoder}
	c.snap, c.reads = f.snap, ReadMaster
	e := r.exchanges.get(f.node)
	e.round, e.items = &c.commands, append(e.items, 0)
	e.conn, e.wire, e.over, e.broken = f.conn, &f.wire, true, f.broken
	e.recovered, e.begun = f.recovered, f.begun
	if f.wire.Tag != nil {
		e.last = []int{missReply}
	}
	// f stays in memory during the retries, because e.wire points into it. Clear the references in f, so that the old
	// connection and slot map can be freed meanwhile.
	f.release()
	err := r.complete(ctx, c, &c.commands, r.finish(ctx, e, nil))
	r.calls.put(c)
	return err
}
