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
	if r.due.Load() && r.due.Swap(false) {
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

// ReachesReplica reports whether a connection that calls use leads to a replica. It asks with HELLO, which no ACL can refuse.
func (p *Pool) ReachesReplica(ctx context.Context) bool {
	return p.someConn(func(c *Conn) bool {
		var id Identity
		_ = runCmds(ctx, c, []handshakeCmd{id.hello(c.Protocol)}) // without a reply, there is no role
		return id.IsReplica()
	})
}

// someConn reports whether isBad is true for a connection that the next call may use. It tries each shared connection, because
// the address may lead to several servers.
func (p *Pool) someConn(isBad func(*Conn) bool) bool {
	check := func(c *Conn) bool { return c.Usable() && isBad(c) }
	return p.shared.some(check) || (p.opts.DisableSharing && p.withNextBorrowed(check))
}

// withNextBorrowed calls isBad for the connection that the next call would borrow. A new one is also bad if its handshake is refused.
func (p *Pool) withNextBorrowed(isBad func(*Conn) bool) bool {
	c, opening := p.Borrow(Querying, Demand{})
	if c == nil {
		var err error
		if c, err = opening.Wait(p.ctx); err != nil {
			return isRefusal(err)
		}
	}
	defer p.GiveBack(c)
	return isBad(c)
}
