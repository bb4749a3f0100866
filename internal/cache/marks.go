package cache

import (
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// marks records events that affect all entries of a slot, such as a slot migration. Each event gets a sequence
// number, called its epoch. Timestamps could not order the events reliably, because two of them may be equal.
type marks struct {
	epoch atomic.Uint64 // number of the last event

	// moved holds the epoch at which each slot last moved. Entries that were reserved before that epoch are invalid.
	moved    [hashtag.Slots]atomic.Uint64
	anyMoved atomic.Uint64 // the greatest value in `moved`

	// written holds, for each slot, the epoch of this client's last command that may have changed unknown keys. A
	// script is such a command.
	//
	// The client cannot tell which entries the command has made stale, so it must wait for the node's invalidations.
	// Until then, it uses no entry of the slot. The wait ends when the entry's connection gets the reply to a request
	// that was sent after the command.
	written    [hashtag.Slots]atomic.Uint64
	allWritten atomic.Uint64 // like written, but for commands that may have changed keys in any slot
}

// raise sets v to n, unless v is greater.
func raise(v *atomic.Uint64, n uint64) {
	for old := v.Load(); old < n && !v.CompareAndSwap(old, n); old = v.Load() {
	}
}

// MapChanged drops the entries of the slots that have a new master. It must be called only after the router has
// switched to the new slot map.
func (s *Store) MapChanged(d slotmap.Delta) {
	s.setLimits(len(d.To.Shards()))
	if d.From == nil || len(d.Moves) == 0 {
		return
	}
	s.dropSlots(d.Moves)
	for _, move := range d.Moves {
		s.report(Moved, move.From, nil)
	}
}

func (s *Store) dropSlots(moves []slotmap.Move) {
	epoch := s.marks.epoch.Add(1)
	raise(&s.marks.anyMoved, epoch)
	for _, move := range moves {
		for slot := move.First; slot <= move.Last; slot++ {
			raise(&s.marks.moved[slot], epoch)
		}
	}
	s.hasGarbage.Store(true)
}

// wroteUnknownKeys records that this client may have changed any key of a slot. A negative slot means all slots.
func (s *Store) wroteUnknownKeys(slot int) {
	mark := &s.marks.allWritten
	if slot >= 0 && slot < hashtag.Slots {
		mark = &s.marks.written[slot]
	}
	raise(mark, s.marks.epoch.Add(1))
}

func (s *Store) hasMoved(e *entry) bool {
	return e.epoch < s.marks.anyMoved.Load() && e.epoch < s.marks.moved[e.slot].Load()
}

// isOrphan reports whether the stored entry e can no longer receive invalidations, because its source has ended or its
// slot has moved.
func (s *Store) isOrphan(e *entry) bool { return e.source.Load().ended.Load() || s.hasMoved(e) }

// isConfirmed reports whether the invalidations on e's connection are known to be up to date. A reply proves that all
// earlier invalidations have arrived. So the connection must have answered a request that meets two conditions:
//   - The request was sent less than Lease ago.
//   - The request was sent after this client's last command that may have changed unknown keys in e's slot, such as a
//     script.
func (s *Store) isConfirmed(e *entry, now time.Duration) bool {
	from := e.source.Load()
	if now >= time.Duration(from.confirmedAt.Load())+Lease {
		return false
	}
	return s.followsOwnWrites(from.confirmedEpoch.Load(), e.slot)
}

// followsOwnWrites reports whether this client has written no unknown keys in the slot since the given epoch. Such
// writes come from commands such as scripts: see wroteUnknownKeys.
func (s *Store) followsOwnWrites(epoch uint64, slot uint16) bool {
	return epoch == s.marks.epoch.Load() || epoch >= max(s.marks.allWritten.Load(), s.marks.written[slot].Load())
}
