package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// A trouble is what speaks against a node since its last answer. A node can be unavailable without any: probes are
// short, and a name server or a credentials provider may be slow.
type trouble struct{ kind atomic.Int32 }

const (
	noTrouble = iota
	refusing  // an attempt to connect has failed within refusalTime, and none has lasted longer since
	silent    // a request is unanswered, or an attempt to connect has failed slowly

	refusalTime = probeTimeout / 2
)

// watch follows an attempt to connect. If ctx ends it during the dial or a callback, it has shown nothing.
func (t *trouble) watch(ctx context.Context) (report func(error)) {
	end, limited := ctx.Deadline()
	slow := time.AfterFunc(refusalTime, func() { t.kind.CompareAndSwap(refusing, noTrouble) })
	return func(err error) {
		quick, cut := slow.Stop(), ctx.Err() != nil || limited && !time.Now().Before(end)
		switch failed, _ := errors.AsType[*ConnectError](err); {
		case failed == nil:
			t.kind.Store(noTrouble)
		case cut && (!failed.Dialed || errors.As(err, new(*callbackError))):
		case quick:
			t.kind.Store(refusing)
		default:
			t.kind.Store(silent)
		}
	}
}

// Patience returns how long a connection to an unavailable node may still take, if nothing but slow connections speaks
// against the node. It is 0 otherwise, and also if the probes allow all of DialTimeout.
func (p *Pool) Patience() time.Duration {
	if p.opts.DialTimeout <= longProbeTimeout || p.trouble.kind.Load() != noTrouble {
		return 0
	}
	return 2 * p.opts.DialTimeout // the dial and the handshake
}
