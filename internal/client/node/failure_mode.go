package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// A failureMode says how a node has failed since its last answer. A node can be unavailable without a failure: probes are
// short, and a name server or a credentials provider may be slow.
type failureMode struct{ kind atomic.Int32 }

const (
	noFailure = iota
	refusing  // an attempt to connect has failed within refusalTime, and none has lasted longer since
	silent    // a request is unanswered, or an attempt to connect has failed slowly

	refusalTime = probeTimeout / 2
)

// watch follows an attempt to connect. If ctx ends it during the dial or a callback, it has shown nothing.
func (m *failureMode) watch(ctx context.Context) (report func(error)) {
	end, limited := ctx.Deadline()
	slow := time.AfterFunc(refusalTime, func() { m.kind.CompareAndSwap(refusing, noFailure) })
	return func(err error) {
		quick, cut := slow.Stop(), ctx.Err() != nil || (limited && !time.Now().Before(end))
		switch failed, _ := errors.AsType[*ConnectError](err); {
		case failed == nil:
			m.kind.Store(noFailure)
		case cut && (!failed.Dialed || errors.As(err, new(*callbackError))):
		case quick:
			m.kind.Store(refusing)
		default:
			m.kind.Store(silent)
		}
	}
}

// Patience returns how long a connection to an unavailable node may still take, if nothing but slow connections speaks
// against the node. It is 0 otherwise, and also if the probes allow all of DialTimeout.
func (p *Pool) Patience() time.Duration {
	if p.opts.DialTimeout <= longProbeTimeout || p.failureMode.kind.Load() != noFailure {
		return 0
	}
	return 2 * p.opts.DialTimeout // the dial and the handshake
}
