// Package slotscan lists all keys of a cluster, and misses none while slots move and masters fail over.
//
// A scan keeps the set of slots that it has not read yet. It runs SCAN on the master of the lowest of them, and asks
// this master before and after which slots it has. Only the slots that it had both times count as read: see pass.
//
// Slots that are left over, because they have moved or are moving, are read with CLUSTER GETKEYSINSLOT: see readSlots.
// That needs no cursor of a server, so it makes progress however often the cluster changes. But it costs a command for
// each slot, the server cannot filter the keys, and some servers do not have it.
//
// # Costs
//
// Client.Scan runs SCAN on one master after the other, and Client.ScanAll on all at once: see Iteration. Before and after that,
// the client asks the master for its slots (CLUSTER NODES) and its run ID (INFO). So a scan of a quiet cluster costs five more commands
// and one more round trip for each master, or three more commands if one SCAN reads all its keys. It departs from
// this in these cases:
//   - A slot is moving, or has moved during the scan. It is read with CLUSTER GETKEYSINSLOT, on both masters if need be.
//     Each key that matches then costs a TYPE command. If GETKEYSINSLOT is refused, the client uses SCAN instead.
//   - A master is replaced, restarts or gets a new config epoch while it is scanned. It is scanned again. If that
//     happens three times, or the ACL forbids SCAN, all remaining slots are read with GETKEYSINSLOT.
//   - The pattern contains a whole hash tag, as in {user:1}:*. Only that slot is read, or its master is scanned if the
//     slot has more than 10,000 keys, or if only the server can match them: see needsServer.
//
// A server without cluster mode gets no CLUSTER commands. There Scan also accepts the
// cursors of the server, and returns most large ones unchanged. A client without slots passes a COUNT below 500 on.
// If HScan, SScan or ZScan must start again, they return an empty page whose cursor does that.
//
// Behind a load balancer, each connection may reach another server, and a scan restarts when its server changes. So the
// client sends the pages of a scan on the connection that small reads use, even if the pages are large. After the first
// such restart, it also sends a pipeline on that connection if the pipeline has both a page of a scan and writes.
//
// # Limits
//
// GETKEYSINSLOT blocks its server: on Redis 7.0, it took 120 ms for a slot with a million keys.
//
// A scan fails at a slot whose migration was aborted on the target with CLUSTER SETSLOT STABLE, unless the target still shows
// the keys that it has received. It also fails at a moving slot whose keys only the server can match.
//
// A server's cursor does not fit into ours on Kvrocks, if a master has more than about 268 million keys, or if a slot of Valkey
// or of Redis from 7.4 has more than about 2 million. In a cluster, another client can continue such a scan only slot by slot, and
// fails if GETKEYSINSLOT is refused.
//
// Besides the cases in docs/reference/commands.md, a scan can miss keys or elements without an error in these:
//   - A slot migration begins and is undone, with its keys moved back, while the old master is being scanned.
//   - Another client continues the scan after the cluster has changed, and the fingerprint in the cursor matches by chance. That
//     happens in 1 of 65,535 cases.
//   - A server without cluster mode is replaced, and another client continues the scan. It misses the change if the server
//     reports no run ID, or if Scan has returned the server's cursor unchanged.
//   - The key of HSCAN, SSCAN or ZSCAN gets another master, and the cursor does not name its node. That is so in a transaction,
//     in Watch, with DoRaw, and on a server whose cursors leave no room for the name, such as Kvrocks.
package slotscan

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/slotbits"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A Request contains read-only commands that one node runs in the given order.
type Request struct {
	Slot uint16 // the commands go to the master of this slot
	Addr string // if set, they go to this node instead; afterwards it is the node that has replied
	Cmds []redis.Cmder

	// Prefer is the node at which the scan has begun. It matters behind Sentinels, where Run may use a replica in place of
	// the master.
	Prefer string

	// RunID is set by Run: it names the plain server to which the connection has led, or is empty.
	RunID string
}

// A Scanner reads the keys of a cluster. Several scans may use it at the same time.
type Scanner struct {
	// SlotMap returns the current slot map.
	SlotMap func() *slotmap.Map
	// RecentSlotMap returns a slot map that was loaded a moment ago, if that is possible without waiting.
	RecentSlotMap func(ctx context.Context) (*slotmap.Map, error)
	// Refresh loads the slot map.
	Refresh func(ctx context.Context) error
	// Run sends the requests concurrently. If a node refuses a command for good, because it does not know or permit
	// it, only the command gets the error. Run returns any other error.
	Run func(ctx context.Context, requests ...*Request) error
	// Pipeline sends commands to the masters of their keys. It treats errors as Run does.
	Pipeline func(ctx context.Context, cmds []redis.Cmder) error

	cursors cursors

	// density is a moving average of the number of keys in maxWindow slots. It only decides how many slots are read
	// at once.
	density atomic.Int64
}

// A Page is a part of the result of a scan.
type Page struct {
	Keys []string // keys that match the filter
	Read int      // number of keys that the nodes have read, including those that do not match; an estimate
	Next uint64   // cursor of the next page, or 0 at the end of the scan
}

// Next reads about n keys, and returns those that match the filter. The first page has the cursor 0.
func (s *Scanner) Next(ctx context.Context, cursor uint64, n int, filter Filter) (Page, error) {
	at, err := s.resume(ctx, cursor, filter)
	if err != nil {
		return Page{}, err
	}
	c := call{Scanner: s, progress: at, filter: filter}
	if err := c.read(ctx, n); err != nil {
		return Page{}, err
	}
	c.page.Next = s.cursors.replace(cursor, c.progress)
	return c.page, nil
}

// progress is the state of a scan between two pages.
type progress struct {
	todo     slotbits.Set // slots that are not read yet
	pass     *pass        // the SCAN that is running on a master, or nil
	cursor   uint64       // the master's cursor in that pass
	restarts int          // number of passes that were in vain
	bySlot   bool         // all remaining slots are read with GETKEYSINSLOT, if the servers allow it
}

// Limits for the passes that are in vain. They make sure that a scan ends.
const (
	bySlotAfter = 3
	maxRestarts = 10 // only matters for servers that refuse GETKEYSINSLOT
)

// A call reads one page, or one part of a page. It works on a copy of the progress, so the caller can repeat a page that fails.
type call struct {
	*Scanner
	progress
	filter Filter
	page   Page
}

// read adds about n keys to the page, or fewer if no slots are left.
func (c *call) read(ctx context.Context, n int) error {
	for c.page.Read < n && !c.todo.Empty() {
		if err := c.step(ctx, n-c.page.Read); err != nil {
			if r, ok := err.(refusal); ok {
				return r.error // a server's reply comes unchanged
			}
			return err
		}
	}
	return nil
}

// step adds about n keys to the page, or fewer if it reaches the end of a master.
func (c *call) step(ctx context.Context, n int) error {
	if c.pass != nil {
		return c.continuePass(ctx, n)
	}
	if c.bySlot {
		err := c.readSlots(ctx, &c.todo, n, anySize)
		if !isRefusal(err) {
			return err
		}
		c.bySlot = false
		if c.restarts >= maxRestarts {
			return fmt.Errorf("the scan cannot continue, because the masters keep changing, or because this server's cursors "+
				"work only once and only in the client that has returned them: start it again. Reading slot by slot failed: %w", err)
		}
	}
	first := c.newOpening(ctx, n)
	master, err := c.masterOf(ctx, c.todo.First(), "", first.cmds()...)
	if err != nil {
		return err
	}
	p, left := newPass(master, &c.todo), c.todo.And(&master.owned)
	if !worthAPass(&p.slots, &master.owned) {
		if p.slots.Empty() {
			return c.readSlots(ctx, &left, n, anySize)
		}
		if err := c.readSlots(ctx, &left, n, max(n, largeSlot)); !isRefusal(err) && err != errLargeSlot {
			return err
		}
	}
	c.pass, c.cursor = p, 0
	err = c.beginPass(ctx, n, first, master)
	if isRefusal(err) && redis.IsPermissionError(err) && c.pass != nil { // an ACL may permit GETKEYSINSLOT but not SCAN
		c.pass, c.bySlot = nil, true
		if other := c.readSlots(ctx, &c.todo, n, anySize); !isRefusal(other) {
			return other
		}
	}
	return err
}

// A refusal rules out one way to read the keys. It is usually the error of a command that a node does not know or permit.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func isRefusal(err error) bool { return errors.As(err, new(refusal)) }

// run is like s.Run, but also fails if a node refuses a command.
func (s *Scanner) run(ctx context.Context, requests ...*Request) error {
	if err := s.Run(ctx, requests...); err != nil {
		return err
	}
	for _, r := range requests {
		for _, cmd := range r.Cmds {
			if err := cmd.Err(); err != nil {
				return refusal{err}
			}
		}
	}
	return nil
}
