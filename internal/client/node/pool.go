package node

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/window"
)

// A Pool holds the connections to one node in one role (master or replica). It is safe for concurrent use.
//
// Most requests use the connection that all callers share for their kind of request: see Lane. If a late reply stalls that
// connection, the pool opens up to two more.
//
// A caller can also borrow a connection for exclusive use. Borrowing is for commands that may block, and for commands
// that may change the state of the connection in unknown ways.
//
// Connections are opened and reopened only on demand.
type Pool struct {
	opts         PoolOptions
	ctx          context.Context // cancelled when the pool is closed
	cancel       context.CancelFunc
	monitor      monitor
	shared       sharedConns
	permits      permits // for Borrow and BorrowInBackground
	blockPermits permits // for BorrowToBlock
	watchPermits permits // for BorrowToWatch

	mu            sync.Mutex
	closed        bool
	idle          []*Conn           // connections that can be borrowed; the most recently used connection is last
	trimmer       *time.Timer       // calls trimIdle; nil unless there may be something to close
	borrowed      map[*Conn]permits // for each borrowed connection, the semaphore from which it took a permit
	retired       []*Conn           // connections that accept no new requests and close after their last reply
	unclaimed     int               // number of dials that are still running although the callers that wanted to borrow the connections have given up
	renewing      bool              // true while a goroutine is authenticating the connections with new credentials
	renewAgain    bool              // true if the goroutine that renews the credentials must start over, because they may have changed again
	login         conn.Login        // the credentials that the last renewal of the authentication has read
	loginRenewals uint64            // value of the field `renewals` just before `login` was fetched
	goroutines    sync.WaitGroup

	reconnectedAt time.Time // last time that Reconnect had an effect
	generation    uint64    // incremented by Reconnect; a connection that was opened before the increment gets no new requests

	dials, failures, timeouts atomic.Uint64
	connected                 atomic.Bool   // true once the pool has connected successfully
	renewals                  atomic.Uint64 // number of calls of RenewCredentials

	trouble        trouble
	distance       window.Distance
	connectTime    ConnectTime
	anyConnectTime *ConnectTime // see ShareConnectTime

	untrackedUntil atomic.Pointer[time.Time] // when to try CLIENT TRACKING again after the node has refused it, or nil
}

const (
	// maxShared is the maximum number of connections of one Lane. The second connection is used while the first one is
	// stalled, and the third connection while the first two are stalled.
	maxShared = 3

	// maxIdle is the number of idle connections that stay open for later borrowers. Further ones stay for up to
	// surplusFor, because the number of borrowers varies, and a new connection takes several round trips.
	maxIdle    = 16
	surplusFor = 10 * time.Second

	// maxUnclaimed limits how many dials may continue after their borrowers have given up.
	//
	// The limit must not be 0. If dialling takes longer than the borrowers are willing to wait, every dial would be
	// cancelled, and no borrower would ever get a connection.
	maxUnclaimed = 4

	// borrowedBuffer is the size of the read buffer of a borrowed connection, in bytes.
	borrowedBuffer = 16 << 10
)

// NewPool returns a Pool without connections. The caller must call Close.
func NewPool(opts PoolOptions) *Pool {
	limit := func(n int) permits { return make(permits, cmp.Or(n, math.MaxInt)) }
	p := &Pool{
		opts: opts, permits: limit(cmp.Or(opts.MaxBorrowed, 1000)), blockPermits: limit(opts.MaxBlocked), watchPermits: limit(opts.MaxWatching),
		borrowed: make(map[*Conn]permits), anyConnectTime: new(ConnectTime),
	}
	p.monitor.pool, p.monitor.signsOfLife, p.monitor.hurry = p, make(chan struct{}, 1), make(chan struct{}, 1)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// allConns returns all connections. The caller must hold p.mu.
func (p *Pool) allConns() []*Conn {
	all := slices.Concat(p.idle, p.retired)
	for c := range p.borrowed {
		all = append(all, c)
	}
	for i := range p.shared {
		if c := p.shared[i].conn.Load(); c != nil {
			all = append(all, c)
		}
	}
	if p.monitor.probeConn != nil {
		all = append(all, p.monitor.probeConn)
	}
	return all
}

// Counts holds statistics of a pool.
type Counts struct {
	Open, Idle      int    // current number of connections; Idle counts the open connections that can be borrowed
	InFlight        int    // exchanges that wait for replies
	Queued          int    // exchanges that wait unwritten, because the node is busy
	Dials, Failures uint64 // total number of attempts to connect, and how many of them failed
	Timeouts        uint64 // number of times that ErrPoolTimeout was returned
}

// Counts returns the current statistics.
func (p *Pool) Counts() Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := Counts{Dials: p.dials.Load(), Failures: p.failures.Load(), Timeouts: p.timeouts.Load()}
	for _, c := range p.allConns() {
		if c.Err() == nil {
			n.Open++
			n.InFlight += c.Unanswered()
			n.Queued += c.Backlog()
		}
	}
	for _, c := range p.idle {
		if c.Err() == nil {
			n.Idle++
		}
	}
	return n
}
