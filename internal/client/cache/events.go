package cache

import (
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// slotEvents records events that affect all entries of a slot, such as a slot migration. Each event gets a
// sequence number, called its epoch. Timestamps could not order the events reliably, because two events may have the
// same timestamp.
type slotEvents struct {
	epoch atomic.Uint64 // number of the last event

	// moved holds, for each slot, the epoch of the slot's last move. Cache entries of that slot are
	// invalid if they were created (reserved) before that epoch.
	moved    [hashtag.Slots]atomic.Uint64
	anyMoved atomic.Uint64 // the greatest value in `moved`

	// written tracks this client's commands that may have changed unknown keys, such as scripts. For each
	// slot, it holds the epoch of the last such command.
	//
	// The client cannot tell which entries such a command has made stale. So it uses no entry of the slot until the
	// node's invalidations have arrived. They have arrived once the entry's connection gets a reply to any request
	// that was sent after the command.
	written    [hashtag.Slots]atomic.Uint64
	allWritten atomic.Uint64 // like the field `written`, but for commands that may have changed keys in any slot
}

// raise sets v to n, unless v is already greater than n.
func raise(v *atomic.Uint64, n uint64) {
	for old := v.Load(); old < n && !v.CompareAndSwap(old, n); old = v.Load() {
	}
}

// MapChanged drops the entries of the slots that have a new master. It must be called only after the router has
// switched to the new slot map.
func (s *Store) MapChanged(d slotmap.Delta) {
	shards := d.To.Shards()
	s.setLimits(len(shards))
	s.noCluster.Store(len(shards) == 1 && shards[0].Master.ID == "")
	if d.From == nil || len(d.Moves) == 0 {
		return
	}
	s.dropSlots(d.Moves)
	for _, move := range d.Moves {
		s.report(Moved, move.From, nil)
	}
}

func (s *Store) dropSlots(moves []slotmap.Move) {
	epoch := s.events.epoch.Add(1)
	raise(&s.events.anyMoved, epoch)
	for _, move := range moves {
		for slot := move.First; slot <= move.Last; slot++ {
			raise(&s.events.moved[slot], epoch)
		}
	}
	s.hasGarbage.Store(true)
}

// wroteUnknownKeys records that this client may have changed any key of a slot. A negative slot means all slots.
func (s *Store) wroteUnknownKeys(slot int) {
	mark := &s.events.allWritten
	if slot >= 0 && slot < hashtag.Slots {
		mark = &s.events.written[slot]
	}
	raise(mark, s.events.epoch.Add(1))
}

func (s *Store) hasMoved(e *entry) bool {
	return e.epoch < s.events.anyMoved.Load() && e.epoch < s.events.moved[e.slot].Load()
}

// isOrphan reports whether the stored entry e can no longer receive invalidations. This happens when the connection
// that fetched e has ended, or when e's slot has moved.
func (s *Store) isOrphan(e *entry) bool { return e.source.Load().ended.Load() || s.hasMoved(e) }

// isConfirmed reports whether the client is known to have received the recent invalidations for e. They arrive on the
// connection on which e was read. A reply on that connection proves that all earlier invalidations have arrived. So
// the result is true if the connection has answered a request that meets two conditions:
//   - The request was sent less than Lease ago.
//   - Since the request was sent, this client has run no command that may change unknown keys in e's slot, such as a
//     script.
func (s *Store) isConfirmed(e *entry, now time.Duration) bool {
	from := e.source.Load()
	if now >= time.Duration(from.confirmedAt.Load())+Lease {
		return false
	}
	return s.followsOwnWrites(from.confirmedEpoch.Load(), e.slot)
}

// followsOwnWrites reports whether the given epoch is recent enough for the slot. It returns false if, since that
// epoch, this client has sent a command that may have changed any key of the slot, such as a script. See
// wroteUnknownKeys.
func (s *Store) followsOwnWrites(epoch uint64, slot uint16) bool {
	return epoch == s.events.epoch.Load() || epoch >= max(s.events.allWritten.Load(), s.events.written[slot].Load())
}
