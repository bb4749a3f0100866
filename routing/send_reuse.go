package routing

import (
	"math/bits"
	"sync"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// exchanges holds what all exchanges of a router share.
type exchanges struct {
	idle            sync.Pool // exchanges that can be reused
	sizes           node.ReplySizes
	judge           *command.Judge
	smallValues     bool // see config.Config.SmallValues
	strictDeadlines bool // see config.Config.StrictDeadlines
	notices         *node.BugNotices

	// buffers[n] has spare request buffers of at least 1<<n bytes. Each size has its own pool, so that
	// smaller calls do not keep a buffer alive.
	buffers [largestClass + 1]sync.Pool

	atEndpoint func() bool // reports whether each connection may lead to another server
}

// get returns an empty exchange for the node n.
func (es *exchanges) get(n *node.Node) *exchange {
	e, ok := es.idle.Get().(*exchange)
	if !ok {
		e = &exchange{}
	}
	if e.requestBatch == nil {
		e.requestBatch = &conn.RequestBatch{}
	}
	e.owner, e.Node = es, n
	return e
}

// Buffers above these sizes are not kept for reuse.
const (
	keptRequest = 64 << 10
	keptLarge   = 1 << largestClass // the limit for the pools in exchanges.buffers
	keptEnds    = 4096

	largestClass = 25 // 32 MiB: a round of package batch has up to 16 MiB for a node, and its framing
)

// put stores a finished exchange for reuse.
func (es *exchanges) put(e *exchange) {
	e.tellLimiter(nil)
	x := e.requestBatch
	if x != nil {
		x.Reset()
		if cap(x.Request) > keptRequest {
			es.recycle(x.Request)
			x.Request = nil
		}
		if cap(x.Ends) > keptEnds {
			x.Ends, x.Scripts = nil, nil
		}
	}
	if cap(e.items) > keptEnds {
		e.items = nil
	}
	*e = exchange{requestBatch: x, items: e.items[:0], ofCall: e.ofCall}
	if !e.ofCall {
		es.idle.Put(e)
	}
}

// buffer returns an empty buffer for a request of the given size.
func (es *exchanges) buffer(size int) []byte {
	if size > keptLarge {
		return make([]byte, 0, size)
	}
	class := bits.Len(uint(size - 1))
	if b, ok := es.buffers[class].Get().(*[]byte); ok {
		return *b
	}
	return make([]byte, 0, 1<<class)
}

// recycle stores a buffer that is no longer in use.
func (es *exchanges) recycle(b []byte) {
	if 0 < cap(b) && cap(b) <= keptLarge {
		es.buffers[bits.Len(uint(cap(b)))-1].Put(new(b[:0]))
	}
}
