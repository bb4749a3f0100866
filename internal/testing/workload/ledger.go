package workload

import (
	"fmt"
	"sync"

	"github.com/slotmesh/slotmesh/routing"
)

// A Ledger gives each write an ID, and records the outcome that its caller saw. The write stores its ID on a server, for
// example with RPUSH. Check then compares the two. The zero Ledger is ready, and safe for concurrent use.
type Ledger struct {
	mu      sync.Mutex
	entries map[string]*entry // by ID
	counts  map[routing.Outcome]int
}

type entry struct {
	writer  string
	number  int // grows with each Begin
	outcome routing.Outcome
}

// Begin returns the ID for a new write, and the function that records its result. The writes of one writer must be applied in
// the order of their Begin. With an empty writer, the order is free. An ID has no blank unless the writer has one.
func (l *Ledger) Begin(writer string) (id string, end func(error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.entries == nil {
		l.entries, l.counts = make(map[string]*entry), make(map[routing.Outcome]int)
	}
	e := &entry{writer: writer, number: len(l.entries), outcome: routing.Unknown}
	id = fmt.Sprintf("%s#%d", writer, e.number)
	l.entries[id] = e
	return id, func(err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		e.outcome = routing.OutcomeOf(err)
		l.counts[e.outcome]++
	}
}

// Count returns how many writes have ended with the given outcome.
func (l *Ledger) Count(outcome routing.Outcome) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[outcome]
}

// Check returns an error if the stored IDs contradict what the callers saw. The IDs of each writer must be in the order in
// which the server has applied them. A write with an unknown outcome may be missing or late, but not there twice.
func (l *Ledger) Check(stored []string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	applied, latest := make(map[string]bool), make(map[string]string)
	for _, id := range stored {
		e := l.entries[id]
		switch {
		case e == nil:
			return fmt.Errorf("nobody has written %q", id)
		case applied[id]:
			return fmt.Errorf("write %s was applied twice", id)
		case e.outcome == routing.NotExecuted:
			return fmt.Errorf("write %s was applied, although its caller was told that it was not", id)
		case e.outcome == routing.Done && e.writer != "":
			if other := latest[e.writer]; other != "" && l.entries[other].number > e.number {
				return fmt.Errorf("write %s has overtaken write %s", other, id)
			}
			latest[e.writer] = id
		}
		applied[id] = true
	}
	for id, e := range l.entries {
		if e.outcome == routing.Done && !applied[id] {
			return fmt.Errorf("write %s was acknowledged, but is lost", id)
		}
	}
	return nil
}
