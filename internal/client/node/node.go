package node

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// An Endpoint is the address of a node, and the role in which the client uses the node. Writes
// to a master and reads from a replica use separate connections.
type Endpoint struct {
	Addr    string
	Replica bool // the node is used as a replica: each connection begins with READONLY
}

// A Node represents one cluster node in one role: master or replica. It holds the node's connections, health and
// statistics. It is safe for concurrent use.
type Node struct {
	Endpoint
	Pool    *Pool
	Dial    func(context.Context) (net.Conn, error) // reaches the node, for connections outside the pool
	Retries *RetryBudget
	breaker *CircuitBreaker // nil if the node has no breaker

	RunID           atomic.Pointer[string] // Server.RunID of the connection that a scan has used last
	onReadOnlyReply func()

	served     atomic.Bool            // true once the node has appeared in a slot map with this role
	Demoted    atomic.Bool            // Sentinels have replaced this master, but it may still accept writes
	Recoveries atomic.Uint64          // number of times that the node became available again
	zone       atomic.Pointer[string] // availability zone; nil until it is known

	heldUntil atomic.Pointer[time.Time] // see HoldWrites; nil without a hold

	Refusals      Refusals
	Confirming    Stopwatch // runs while new connections wait for the Sentinels to confirm this master
	Latency       Latency
	Usual         UsualLatencies // only measured for reads that may be hedged
	Pace          Pace
	Moved, Asked  atomic.Int64   // MOVED and ASK redirections from this node that the client has followed
	Faults        []atomic.Int64 // number of failed commands, indexed by kind of fault; the caller defines the kinds
	avoidedUntil  atomic.Int64   // reads avoid the node until this Unix time, in nanoseconds; 0 if they do not avoid it
	lacksReadOnly atomic.Bool    // the last handshake showed that the node does not support READONLY
}

// Options configure a Node.
type Options struct {
	Pool PoolOptions // the function New fills in Pool.Breaker, Pool.Handshake.ReadOnly and Pool.Handshake.OnReadOnly

	// RetryBudget is the number of retries per second. 0: no limit.
	RetryBudget int

	// BreakerFailures is the number of consecutive connection failures after which the circuit breaker opens. 0
	// disables the breaker.
	BreakerFailures int

	// BreakerTolerates, if set, can keep the breaker closed beyond BreakerFailures. It must not block.
	BreakerTolerates func(failures int) bool

	// OnBreakerChange is called for each change of the breaker's state. It must not block, and
	// must not call the node.
	OnBreakerChange func(from, to BreakerState)

	// OnReadOnlyReply is called by Node.NoteReadOnlyReply. It must not block.
	OnReadOnlyReply func()

	// Faults is the number of different kinds of faults. It becomes the length of Node.Faults.
	Faults int
}

// New returns a node without connections. The caller must call Pool.Close.
func New(at Endpoint, opts Options) *Node {
	n := &Node{Endpoint: at, Retries: NewRetryBudget(opts.RetryBudget), Faults: make([]atomic.Int64, opts.Faults)}
	n.onReadOnlyReply = opts.OnReadOnlyReply
	opts.Pool.Handshake.ReadOnly, opts.Pool.Handshake.OnReadOnly = at.Replica, n.noteReadOnly
	n.breaker = NewCircuitBreaker(opts.BreakerFailures, opts.BreakerTolerates, opts.OnBreakerChange)
	if n.breaker != nil {
		opts.Pool.Breaker = n.breaker
	}
	n.Pool = NewPool(opts.Pool)
	return n
}

// NoteReadOnlyReply is called when the node, used as a master, has refused a write as a replica does. Its host name may
// already lead to the new master, as the endpoint of a managed service does.
func (n *Node) NoteReadOnlyReply() {
	n.Pool.Reconnect()
	if n.onReadOnlyReply != nil {
		n.onReadOnlyReply()
	}
}

// HoldWrites notes that this master should get no writes for the time d, because of a failover. 0 ends the hold. So does
// `release`, unless there is a newer one.
func (n *Node) HoldWrites(d time.Duration) (release func()) {
	var until *time.Time
	if d > 0 {
		until = new(time.Now().Add(d))
	}
	n.heldUntil.Store(until)
	return func() { n.heldUntil.CompareAndSwap(until, nil) }
}

// HoldsWrites reports whether writes must wait for a failover. If the node is unavailable, they wait for it as in any outage.
func (n *Node) HoldsWrites() bool { return n.HoldLeft() > 0 && n.IsUp() }

// HoldLeft returns how much longer HoldWrites applies, or 0.
func (n *Node) HoldLeft() time.Duration {
	if until := n.heldUntil.Load(); until != nil {
		return max(0, time.Until(*until))
	}
	return 0
}

// IsUp reports whether the node is currently considered healthy. It does not contact the node.
func (n *Node) IsUp() bool { return n.Pool.Health() == Up }

// BreakerState returns the state of the node's circuit breaker. If the node has no breaker, the result is
// BreakerClosed.
func (n *Node) BreakerState() BreakerState { return n.breaker.State() }

// Served reports whether the node has ever appeared in a slot map with this role (master or replica).
func (n *Node) Served() bool { return n.served.Load() }

// SetZone sets the availability zone. An empty string means that the node has no zone.
func (n *Node) SetZone(zone string) { n.zone.Store(&zone) }

// Zone returns the availability zone, or "" if the node has none or SetZone was not called.
func (n *Node) Zone() string {
	if known := n.zone.Load(); known != nil {
		return *known
	}
	return ""
}

// KnowsZone reports whether SetZone was called.
func (n *Node) KnowsZone() bool { return n.zone.Load() != nil }

// InOtherZone reports whether the node is known to be in another availability zone than the given one.
func (n *Node) InOtherZone(zone string) bool {
	known := n.zone.Load()
	return known != nil && *known != "" && *known != zone
}

// InZone reports whether the node is in the given availability zone.
func (n *Node) InZone(zone string) bool {
	known := n.zone.Load()
	return known != nil && *known == zone
}

// AvoidReads makes TakesReads return false for the duration d. The client calls AvoidReads when the
// node has refused a command.
func (n *Node) AvoidReads(d time.Duration) {
	n.avoidedUntil.Store(time.Now().Add(d).UnixNano())
}

// retryReadOnly is how long the client avoids a replica that does not support READONLY. Such a replica redirects every
// read to its master.
const retryReadOnly = time.Minute

func (n *Node) noteReadOnly(known bool) {
	n.lacksReadOnly.Store(!known)
	if !known {
		n.AvoidReads(retryReadOnly)
	}
}

// TakesReads reports whether the client may choose this node for a read that several nodes could serve.
//
// It has a side effect: if the node is unavailable and the pool has stopped probing it, the pool starts to probe it
// again.
func (n *Node) TakesReads() bool { return n.Pool.Unavailable() == nil && !n.isAvoided() }

func (n *Node) isAvoided() bool {
	until := n.avoidedUntil.Load()
	if until == 0 {
		return false
	}
	if time.Now().UnixNano() < until {
		return true
	}
	if n.avoidedUntil.CompareAndSwap(until, 0) && n.lacksReadOnly.Load() {
		n.Pool.Reconnect() // the next handshake tries READONLY again
	}
	return false
}
