package slotscan

import (
	"context"
	"maps"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/internal/shared/slotbits"
	"github.com/slotmesh/slotmesh/slotmap"
)

// An Iteration is a scan whose pages come from all masters at once. It is safe for concurrent use.
//
// It divides the slots into parts, one for each master, and each part is a scan of its own. A part keeps its slots if they move, so
// every slot is read as in any other scan. No cursor has room for the progress of several parts, so the Iteration keeps it.
//
// A page waits for its slowest part. Parts that read ahead would be a little faster, but would hold a second page in memory, send
// commands that no hook has seen yet, and leave requests to cancel when the caller stops.
type Iteration struct {
	// PageKeys is about how many keys the masters read for one page together, unless one SCAN asks for more.
	PageKeys int

	mu    sync.Mutex            // guards the fields below; a hook can repeat a page, or scan with the context that it gets
	parts map[uint64][]progress // the unfinished parts for each cursor
	read  int                   // Page.Read of the last page
}

// Turn prepares for the page that has this cursor, and forgets all others.
func (it *Iteration) Turn(cursor uint64) {
	it.mu.Lock()
	defer it.mu.Unlock()
	maps.DeleteFunc(it.parts, func(other uint64, _ []progress) bool { return other != cursor })
	it.read = -1
}

// Read returns Page.Read of the last page. It returns false if no page was read since Turn.
func (it *Iteration) Read() (keys int, ok bool) {
	it.mu.Lock()
	defer it.mu.Unlock()
	return it.read, it.read >= 0
}

// NextOf is like Next, but reads up to n keys at each master.
func (s *Scanner) NextOf(ctx context.Context, it *Iteration, cursor uint64, n int, filter Filter) (Page, error) {
	parts := it.find(cursor)
	if parts == nil {
		at, err := s.resume(ctx, cursor, filter)
		if err != nil {
			return Page{}, err
		}
		parts = []progress{at}
		if cursor == 0 {
			parts = divide(at.todo, s.SlotMap())
		}
	}
	share := 1 + (max(n, it.PageKeys)-1)/len(parts)
	calls := make([]call, len(parts))
	group, reading := errgroup.WithContext(ctx)
	for i, part := range parts {
		calls[i] = call{Scanner: s, progress: part, filter: filter}
		group.Go(func() error { return calls[i].read(reading, min(n, share)) })
	}
	if err := group.Wait(); err != nil {
		return Page{}, err
	}
	page, unfinished := join(calls)
	it.store(page, unfinished)
	return page, nil
}

// divide returns a part for each master that has some of the slots, and one for the slots that have no master.
func divide(slots slotbits.Set, m *slotmap.Map) (parts []progress) {
	parts = make([]progress, 0, len(m.Shards()))
	for _, shard := range m.Shards() {
		var served slotbits.Set
		served.AddRanges(shard.Ranges...)
		if own := slots.And(&served); !own.Empty() {
			parts, slots = append(parts, progress{todo: own}), slots.Without(&own)
		}
	}
	if !slots.Empty() {
		parts = append(parts, progress{todo: slots})
	}
	return parts
}

// join returns the page that the calls have read together, and the parts that have more slots to read.
func join(calls []call) (page Page, unfinished []progress) {
	found := 0
	for i := range calls {
		found += len(calls[i].page.Keys)
	}
	page.Keys, unfinished = make([]string, 0, found), make([]progress, 0, len(calls))
	for i := range calls {
		c := &calls[i]
		page.Keys = append(page.Keys, c.page.Keys...)
		page.Read += c.page.Read
		if !c.todo.Empty() {
			unfinished = append(unfinished, c.progress)
		}
	}
	page.Next = encodeParts(unfinished)
	return page, unfinished
}

// find returns nil if the cursor is unknown.
func (it *Iteration) find(cursor uint64) []progress {
	it.mu.Lock()
	defer it.mu.Unlock()
	return it.parts[cursor]
}

func (it *Iteration) store(page Page, unfinished []progress) {
	it.mu.Lock()
	defer it.mu.Unlock()
	it.read = page.Read
	if page.Next == 0 {
		return
	}
	if it.parts == nil {
		it.parts = make(map[uint64][]progress)
	}
	it.parts[page.Next] = unfinished
}
