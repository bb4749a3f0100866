package routing

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// A call holds the state of one call to Process, ProcessPipeline, runGiven or runMany.
//
// The usual call uses only the first two fields, and neither sets nor clears the others: see call_usual.go.
type call struct {
	counters     *lifetime.CounterSet
	requestBatch conn.RequestBatch // of the first exchange

	first    round      // all requests of the call
	one      [1]request // backing array for first.commands if there is only one command
	exchange exchange   // for a round with one request
	item     [1]int     // backing array for exchange.items

	snap       *deployment.Snapshot  // slot map and nodes used for the first attempt
	reads      ReadFrom              // selects the nodes to which the call sends its reads
	hedges     bool                  // its reads may be hedged
	roundRobin deployment.RoundRobin // decides which replica gets each read; only valid if the call may read from replicas
	sticky     *stickyReplica        // see takeStickyReplica
	begun      time.Time             // start time; only set if slow or failed calls are reported

	callGroup *marks.CallGroup // concurrent calls that count as one towards Limits.Waiting, as the rounds of a batch do; may be nil
	waits     bool             // the call is waiting for an unavailable node and counts towards Limits.Waiting
	rejected  bool             // the call was rejected because too many calls were waiting for unavailable nodes

	batch batchRequests
	keys  [8]int // scratch space for the indexes of a command's key arguments

	cached *cachedReads // nil until a call uses the cache

	times callTimes

	// handling lets only one goroutine at a time start the copy of a late exchange, or decode replies. A round and the cache's state
	// of a call are not safe for concurrent use.
	handling sync.Mutex

	budget    *conn.ReplyBudget // nil unless all requests are parts of one read
	ownBudget conn.ReplyBudget  // saves an allocation

	confirmation *confirmation // nil unless the call waits for replicas
}

// setCommand makes a copy of q the only request of c, and returns it.
func (c *call) setCommand(q *request) *request {
	c.one[0], c.first = *q, round{commands: c.one[:0]}
	c.first.add(&c.one[0])
	return &c.one[0]
}

// timed returns c.times if the call is timed, and otherwise nil.
func (c *call) timed() *callTimes {
	if c.begun.IsZero() {
		return nil
	}
	return &c.times
}

// calls is a pool of reusable calls.
type calls struct {
	idle     sync.Pool
	counters *lifetime.Counters
	sticky   atomic.Pointer[stickyReplica] // nil while a call uses the sticky replica: see takeStickyReplica
}

func (cs *calls) get() *call {
	if c, ok := cs.idle.Get().(*call); ok {
		return c
	}
	c := &call{counters: cs.counters.Next()}
	c.exchange = exchange{requestBatch: &c.requestBatch, items: c.item[:0], ofCall: true}
	return c
}

// put returns a finished call to the pool. It clears the call's references first, so that the pool does not keep
// commands, connections or old slot maps alive.
//
// If a connection is still using the call's exchange, the call cannot be reused, and is left to the garbage collector.
func (cs *calls) put(c *call) {
	c.first, c.one[0], c.reads, c.hedges = round{}, request{}, ReadMaster, false
	c.snap, c.budget, c.confirmation, c.waits, c.rejected = nil, nil, nil, false, false
	c.times = callTimes{}
	if c.sticky != nil {
		cs.sticky.Store(c.sticky)
		c.sticky = nil
	}
	if c.batch.Requests != nil {
		c.batch = batchRequests{}
	}
	if c.exchange.requestBatch == &c.requestBatch {
		cs.idle.Put(c)
	}
}
