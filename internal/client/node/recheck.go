package node

import (
	"context"
	"sync/atomic"
	"time"
)

// recheckEvery is how often the client asks a server that it uses whether that server still deserves its calls.
const recheckEvery = 5 * time.Second

// A recheck calls a function at the first use of a node after each recheckEvery. So an idle client asks nothing, and a call
// reads no clock.
type recheck struct {
	start func()
	timer *time.Timer // sets `due`; nil if there is no function
	due   atomic.Bool
}

func (r *recheck) init(start func()) {
	if start != nil {
		r.start, r.timer = start, time.AfterFunc(recheckEvery, func() { r.due.Store(true) })
	}
}

func (r *recheck) noteUse() {
	if r.due.Load() {
		r.run()
	}
}

func (r *recheck) run() {
	if r.due.Swap(false) {
		r.timer.Reset(recheckEvery)
		r.start()
	}
}

func (r *recheck) stop() {
	if r.timer != nil {
		r.due.Store(false)
		r.timer.Stop()
	}
}

// AskRole chooses the connections that the next call may use. The caller must then call the result, which reports whether one of
// them leads to a replica. It asks with HELLO, which no ACL can refuse.
func (p *Pool) AskRole() (isReplica func(context.Context) bool) {
	some := p.nextConns()
	return func(ctx context.Context) bool {
		return some(func(c *Conn) bool {
			var id Identity
			_ = runCmds(ctx, c, []handshakeCmd{id.hello(c.Protocol)}) // without a reply, there is no role
			return id.IsReplica()
		})
	}
}

// nextConns returns a function that reports whether isBad is true for a connection that the next call may use. It tries each shared
// connection, because the address may lead to several servers. The caller must call it once.
//
// Without sharing, nextConns borrows at once. A moment later, a busy caller would have its usual connection, and the check another one.
func (p *Pool) nextConns() (some func(isBad func(*Conn) bool) bool) {
	someShared := func(isBad func(*Conn) bool) bool {
		return p.shared.some(func(c *Conn) bool { return c.Usable() && isBad(c) })
	}
	if !p.opts.DisableSharing {
		return someShared
	}
	c, opening, _ := p.borrow(Querying, Demand{})
	return func(isBad func(*Conn) bool) bool {
		if c == nil {
			var err error
			if c, err = opening.Wait(p.ctx); err != nil {
				return isRefusal(err) // the handshake has found the fault
			}
		}
		defer p.GiveBack(c)
		return isBad(c) || someShared(isBad)
	}
}
