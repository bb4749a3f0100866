package testbed

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/move"
)

// An Operation uses the given Admin to create a plan.
type Operation func(context.Context, *admin.Admin) (*admin.Plan, error)

// changes lists the words that identify a modifying request. Interrupt may crash the Admin at such a
// request. PSYNC is included, although it only fetches the data of a node.
var changes = []string{
	"SETSLOT", "MIGRATE", "IMPORT", "MEET", "FORGET", "RESET", "REPLICATE", "FAILOVER", "ADDSLOTS", "EPOCH", "RESTORE", "PSYNC",
	"EXEC", "FLUSHALL", "UNLINK", "\nLOAD", "\nSET\r",
}

// Changes reports whether a request modifies a node.
func Changes(request []byte) bool {
	if bytes.HasSuffix(request, []byte(move.AbsentKey+"\r\n")) {
		return false
	}
	return slices.ContainsFunc(changes, func(word string) bool { return bytes.Contains(request, []byte(word)) })
}

type tappedConn struct {
	net.Conn
	tap func(request []byte) int
}

func (c tappedConn) Write(p []byte) (int, error) {
	if n := c.tap(p); n < len(p) {
		_, _ = c.Conn.Write(p[:n])
		return n, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// tapped returns an Admin that passes each request to the function `tap` before sending it. `tap` returns how many
// bytes of the request to send, so it can truncate or drop the request.
func (b *Bed) tapped(tap func(request []byte) int) *admin.Admin {
	o := b.Options
	o.Dialer = tapDialer(o.Dialer, tap)
	return b.NewAdmin(o)
}

// A Dialer opens connections to the nodes.
type Dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

func tapDialer(dial Dialer, tap func(request []byte) int) Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return tappedConn{c, tap}, nil
	}
}

// Watched returns an Admin that passes everything it sends to f. Several goroutines may call f at the same time.
func (b *Bed) Watched(f func(request []byte)) *admin.Admin {
	return b.tapped(func(request []byte) int { f(request); return len(request) })
}

// Before returns an Admin that calls f just before sending its nth matching request. A request matches if it contains
// the given argument.
func (b *Bed) Before(nth int64, argument string, f func()) *admin.Admin {
	o := b.Options
	o.Dialer = b.DialerBefore(nth, argument, f)
	return b.NewAdmin(o)
}

// DialerBefore returns a Dialer whose connections call f just before they send the nth request that contains the given
// argument. The method Before uses this Dialer for an Admin, but a client can use it too.
func (b *Bed) DialerBefore(nth int64, argument string, f func()) Dialer {
	var seen atomic.Int64
	b.Cleanup(func() { assert.GreaterOrEqual(b, seen.Load(), nth, "writes with %s", argument) })
	return tapDialer(b.Options.Dialer, func(request []byte) int {
		if bytes.Contains(request, []byte("\n"+argument+"\r")) && seen.Add(1) == nth {
			f()
		}
		return len(request)
	})
}

// Interrupt runs an operation and simulates a crash of its Admin. It then starts again with a new Admin, until one run
// finishes. After each crash it calls afterKill, which may be nil. It returns the number of crashes.
//
// The crash happens at a random request that modifies a node. It may come before the request is sent, when a part of
// it has been sent, or while the reply arrives. A crashed Admin can send nothing more, so it cannot clean up.
//
// The first run crashes at one of its first `span` modifying requests. Each later run may get further, so that a run
// finishes in the end. Unless the tests are [Thorough], there are at most two crashes.
func (b *Bed) Interrupt(span int, operation Operation, afterKill func()) (kills int) {
	b.Helper()
	defer func() { b.Logf("%d crashes, %d in all", kills, b.Kills) }()
	for ; ; span += 1 + span/4 {
		if kills >= 2 && !Thorough() {
			b.Apply(operation(b.Context(), b.NewAdmin(b.Options)))
			return kills
		}
		killed, err := b.runUntil(1+b.random.Int64N(int64(span)), min(1, 2*b.random.Float64()), operation)
		if !killed {
			require.NoError(b, err)
			return kills
		}
		kills++
		if b.Kills++; afterKill != nil {
			afterKill()
		}
	}
}

// runUntil runs the operation until a simulated crash of the Admin. For example, if `last` is 3 and `fraction` is
// 0.5, the Admin crashes halfway through sending its third modifying request.
func (b *Bed) runUntil(last int64, fraction float64, operation Operation) (killed bool, err error) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	var sent atomic.Int64
	delay := 100 * time.Microsecond << b.random.IntN(8) // time between the last write and the cancellation of ctx; the Admin can still read replies meanwhile
	a := b.tapped(func(request []byte) int {
		if sent.Load() >= last {
			return 0
		}
		if !Changes(request) {
			return len(request)
		}
		b.hurryLoad()
		time.Sleep(time.Millisecond) // let virtual time advance, so that clients run between the Admin's requests
		if sent.Add(1) < last {
			return len(request)
		}
		time.AfterFunc(delay, cancel)
		return int(fraction * float64(len(request)))
	})
	defer a.Close()
	plan, err := operation(ctx, a)
	if err == nil {
		err = Finish(ctx, plan, nil)
	}
	return err != nil && sent.Load() >= last, err
}
