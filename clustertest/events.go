package clustertest

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// An Event is something that happened to the cluster.
type Event struct {
	At   time.Time
	Text string // for example "127.0.0.1:7000 was killed"
}

func (e Event) String() string { return e.At.Format("15:04:05.000") + " " + e.Text }

// clusterIsUp begins the first event after the start.
const clusterIsUp = "the cluster is up"

// Events returns all events so far, in order. That includes the failure reports and votes that the log of a failed test omits.
func (c *Cluster) Events() []Event { return c.events.all() }

type eventLog struct {
	report func(Event)

	mu     sync.Mutex
	events []Event
}

func (l *eventLog) add(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := Event{time.Now(), fmt.Sprintf(format, args...)}
	l.events = append(l.events, e)
	if l.report != nil {
		l.report(e)
	}
}

func (l *eventLog) all() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}
