package node

import (
	"container/list"
	"time"
)

// Calls that avoid Bugs.CutsPiledReplies can share a checkout, if their requests leave in one TLS record: see conn.Conn.Reserve. A call
// joins a record that is still unwritten. Otherwise it borrows a connection and opens a record, together with the calls that wait
// behind it. The last of them gives the connection back.

// A RecordKind is equal for the calls that may share a record.
type RecordKind uint8

// KindOfRecord keeps the lanes apart, and scripts from other calls: a line break in the error of a script ends its connection.
func KindOfRecord(lane Lane, hasScripts bool) RecordKind {
	if hasScripts {
		return RecordKind(TrackedLane + lane)
	}
	return RecordKind(lane)
}

// AllowsSharedRecords reports whether several calls in one TLS record meet none of the bugs.
func (b Bugs) AllowsSharedRecords() bool {
	return !b.CutsLongReplies && !b.CrashesAtPiledReplies && !b.HidesForgery
}

// joinRecord returns the connection of an unwritten record in which it has reserved room, or nil. The caller must hold p.mu.
func (p *Pool) joinRecord(now time.Time, d Demand) *Conn {
	if d.RecordBytes == 0 {
		return nil
	}
	if c := p.records[d.RecordKind]; c != nil && p.join(now, c, d) {
		return c
	}
	return nil
}

// join adds a call to the checkout of c if its record has room, and reports whether it has. The caller must hold p.mu.
func (p *Pool) join(now time.Time, c *Conn, d Demand) bool {
	q := p.queue(Unshared)
	if q.calls() >= q.concurrency.joinLimit(now) || !c.Reserve(d.RecordBytes) {
		return false
	}
	c.joined++
	q.joined++
	return true
}

// openRecord is called for each checkout. If other calls may join it, openRecord reserves room for the first and returns true. The
// caller must hold p.mu.
func (p *Pool) openRecord(c *Conn, of checkout) (reserved bool) {
	if of.RecordBytes == 0 || !c.Server.Bugs.AllowsSharedRecords() {
		return false
	}
	credit := p.yieldCredit
	if of.queue.inUse == 1 { // a lone caller would yield in vain
		credit = nil
	}
	if !c.OpenRecord(of.since, credit) || !c.Reserve(of.RecordBytes) {
		return false
	}
	p.records[of.RecordKind] = c
	return true
}

// fillRecord gives c to the next of the callers too, for as long as they can join its record. The caller must hold p.mu.
func (p *Pool) fillRecord(now time.Time, c *Conn, callers *list.List) {
	for q := p.queue(Unshared); callers.Len() > 0; {
		o := q.nextOf(callers, now)
		d := o.checkout.Demand
		if d.RecordBytes == 0 || p.records[d.RecordKind] != c || !p.join(now, c, d) {
			return
		}
		p.endWait(o)
		o.reserved = true
		o.deliver(c, nil)
	}
}

// leaveCheckout ends the use of c by one call, and reports whether it was the last. The caller must hold p.mu.
func (p *Pool) leaveCheckout(c *Conn) (wasLast bool) {
	if c.joined > 0 {
		c.joined--
		p.queue(Unshared).joined--
		return false
	}
	for kind := range p.records {
		if p.records[kind] == c {
			p.records[kind] = nil
		}
	}
	return true
}

// TakeReservation reports whether the Lease has room in a record of Conn. The caller must then submit a batch with Reserved at once.
func (l *Lease) TakeReservation() (reserved bool) {
	reserved, l.reserved = l.reserved, false
	return reserved
}

// RoomToSpread returns how many connections one long pipeline may borrow now. It leaves half of the pool to other calls, because the
// pipeline keeps its connections for many round trips.
func (p *Pool) RoomToSpread() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queue(Unshared)
	return min(p.headroom(time.Now(), q, Demand{IsPipeline: true}), forPipelines+q.max/2-q.inUse) - q.waiting.Len()
}
