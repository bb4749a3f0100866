//go:build integration

package harness

import (
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Kind is the kind of an Event.
type Kind string

// The kinds of events. Each event comes from a hook of routing.Trace.
const (
	Redirected     Kind = "redirected"
	Retried        Kind = "retried"
	Refreshed      Kind = "refreshed"
	MapChanged     Kind = "map changed" // not reported for the first slot map
	Suspect        Kind = "suspect"
	Down           Kind = "down"
	Up             Kind = "up"
	BreakerOpened  Kind = "breaker opened"
	BreakerChanged Kind = "breaker changed" // the new state is half-open or closed
)

// Event is one call of a hook of routing.Trace.
type Event struct {
	Kind   Kind
	Addr   string // address of the node that the event is about, if there is one
	At     time.Time
	Detail any // the argument of the hook
}

// Events records what clients report through their Trace.
type Events struct {
	mu  sync.Mutex
	all []Event
}

func (e *Events) trace() *routing.Trace {
	node := func(kind Kind) func(routing.NodeChange) {
		return func(c routing.NodeChange) { e.add(kind, c.Addr, c) }
	}
	return &routing.Trace{
		Redirect: func(r routing.Redirect) { e.add(Redirected, r.From, r) },
		Retry:    func(r routing.Retry) { e.add(Retried, r.Addr, r) },
		Refresh:  func(r routing.Refresh) { e.add(Refreshed, "", r) },
		MapChanged: func(d slotmap.Delta) {
			if d.From != nil {
				e.add(MapChanged, "", d)
			}
		},
		Suspect: node(Suspect), NodeDown: node(Down), NodeUp: node(Up),
		Breaker: func(c routing.BreakerChange) {
			kind := BreakerChanged
			if c.To == routing.BreakerOpen {
				kind = BreakerOpened
			}
			e.add(kind, c.Addr, c)
		},
	}
}

func (e *Events) add(kind Kind, addr string, detail any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.all = append(e.all, Event{kind, addr, time.Now(), detail})
}

// Of returns all events of the given kinds, in order.
func (e *Events) Of(kinds ...Kind) (found []Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, event := range e.all {
		if slices.Contains(kinds, event.Kind) {
			found = append(found, event)
		}
	}
	return found
}

// Forget deletes all events that were recorded so far.
func (e *Events) Forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.all = nil
}

// TakeRedirects returns the redirects since the last call of TakeRedirects.
func (e *Events) TakeRedirects() []routing.Redirect { return take[routing.Redirect](e, Redirected) }

// TakeRetries returns the retries since the last call of TakeRetries.
func (e *Events) TakeRetries() []routing.Retry { return take[routing.Retry](e, Retried) }

func take[T any](e *Events, kind Kind) (taken []T) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.all = slices.DeleteFunc(e.all, func(event Event) bool {
		if event.Kind == kind {
			taken = append(taken, event.Detail.(T))
		}
		return event.Kind == kind
	})
	return taken
}

// NewMasters returns the masters to which the slot has moved in the clients' slot maps, in order.
func (e *Events) NewMasters(slot uint16) (masters []string) {
	for _, event := range e.Of(MapChanged) {
		d := event.Detail.(slotmap.Delta)
		if now := d.To.Master(slot); now != d.From.Master(slot) {
			masters = append(masters, now)
		}
	}
	return masters
}
