package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// display prints one line per second and the events in between, in chronological order. It prints from its own
// goroutine, so that reporting an event never blocks.
type display struct {
	*demo
	events chan event

	mu     sync.Mutex
	owners [][]string      // for each shard, all masters that it has had so far
	logged map[string]bool // messages that logOnce has printed since the last change of the slot map
}

type event struct {
	at        time.Duration
	who, text string
}

func newDisplay(t *demo) *display {
	return &display{demo: t, events: make(chan event, 1000), logged: make(map[string]bool)}
}

// start begins printing. The returned function flushes the remaining output and stops printing.
func (b *display) start() (done func()) {
	fmt.Fprintf(b.out, "  successful calls per second%s failed calls\n  %8s", strings.Repeat(" ", max(0, 10*len(b.shards)-8)), "")
	for _, s := range b.shards {
		fmt.Fprintf(b.out, " %9v", s)
	}
	fmt.Fprintf(b.out, " %9s  %12v %8v  %s\n", "slowest", routing.NotExecuted, routing.Unknown, "cause")
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		b.run(end)
	}()
	return func() {
		close(end)
		<-ended
	}
}

func (b *display) run(end <-chan struct{}) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	printed := 0 // number of seconds that are already printed
	until := func(at time.Duration) {
		for ; time.Duration(printed+1)*time.Second <= at; printed++ {
			b.printSecond(printed, fmt.Sprintf("%d s", printed+1))
		}
	}
	drain := func() {
		for len(b.events) > 0 {
			e := <-b.events
			until(e.at)
			b.printEvent(e)
		}
	}
	for {
		select {
		case e := <-b.events:
			until(e.at)
			b.printEvent(e)
		case <-tick.C:
			now := b.clock.now()
			drain()
			until(now)
		case <-end:
			drain()
			until(b.clock.now())
			b.printSecond(printed, "end")
			return
		}
	}
}

// printSecond prints the line for second i of the demo. The last line is labelled "end", and is skipped if it counts
// no calls.
func (b *display) printSecond(i int, name string) {
	s, any := b.stats.finished(i)
	if name == "end" && !any {
		return
	}
	fmt.Fprintf(b.out, "  %8s", name)
	for _, n := range s.ok {
		fmt.Fprintf(b.out, " %9d", n)
	}
	slowest := "-"
	if s.slowest > 0 {
		slowest = milliseconds(s.slowest)
	}
	line := fmt.Sprintf(" %9s  %12s %8s  %s", slowest,
		orDash(s.failed[routing.NotExecuted]), orDash(s.failed[routing.Unknown]), causes(s.causes))
	fmt.Fprintln(b.out, strings.TrimRight(line, " "))
}

func (b *display) printEvent(e event) {
	fmt.Fprintf(b.out, "  %6.2f s  -- %s: %s\n", e.at.Seconds(), e.who, e.text)
}

// log adds an event with the current time. If too many events are waiting, the event is dropped.
func (b *display) log(who, text string) {
	select {
	case b.events <- event{b.clock.now(), who, text}:
	default:
	}
}

// trace returns hooks that report what the client notices: redirects, retries and unavailable
// nodes.
func (b *display) trace() *routing.Trace {
	return &routing.Trace{
		Redirect: func(r routing.Redirect) {
			kind := "MOVED"
			if r.Ask {
				kind = "ASK"
			}
			b.logOnce(fmt.Sprintf("%s redirects to %s with %s", r.From, r.To, kind))
		},
		Retry: func(r routing.Retry) {
			if r.Fault != routing.FaultUnsent { // skip FaultUnsent: it is only a side effect of an earlier fault that closed the connection
				b.logOnce(fmt.Sprintf("%s: %v, retrying", r.Addr, r.Fault))
			}
		},
		Suspect:  func(n routing.NodeChange) { b.log("client", n.Addr+" does not answer, sending only probes") },
		NodeDown: func(n routing.NodeChange) { b.log("client", n.Addr+" cannot be reached, sending only probes") },
		NodeUp:   func(n routing.NodeChange) { b.log("client", n.Addr+" answers again") },
	}
}

// logOnce is like log, but ignores a text that was already reported since the last change of the
// slot map.
func (b *display) logOnce(text string) {
	b.mu.Lock()
	first := !b.logged[text]
	b.logged[text] = true
	b.mu.Unlock()
	if first {
		b.log("client", text)
	}
}

// mapChanged reports new masters, and nodes that have joined or left the cluster. A new master is reported only
// when it serves all slots of its shard.
func (b *display) mapChanged(d slotmap.Delta) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if d.From == nil { // this is the initial slot map
		b.owners = make([][]string, len(b.shards))
		for i, s := range b.shards {
			b.owners[i] = []string{s.master}
		}
		d.Joined = nil
	}
	clear(b.logged)
	for i, s := range b.shards {
		owner, one := s.owner(d.To)
		if last := len(b.owners[i]) - 1; one && owner != b.owners[i][last] {
			b.owners[i] = append(b.owners[i], owner)
			b.log("client", fmt.Sprintf("%v is served by %s now", s, owner))
		}
	}
	if len(d.Joined) > 0 {
		b.log("client", addrs(d.Joined)+" joined the slot map")
	}
	if len(d.Left) > 0 {
		b.log("client", addrs(d.Left)+" left the slot map")
	}
}

// ownersByShard returns the masters of each shard, in the order in which they served it.
func (b *display) ownersByShard() [][]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.owners)
}

// owner returns the master of the shard in the given slot map. The bool is false if the slots of the shard are
// divided among several nodes.
func (s *shard) owner(m *slotmap.Map) (addr string, one bool) {
	addr = m.Master(s.ranges[0].First)
	for _, r := range s.ranges {
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			if m.Master(uint16(slot)) != addr {
				return "", false
			}
		}
	}
	return addr, addr != ""
}

// causes returns a list of the causes of failures with their counts, the most frequent
// cause first.
func causes(of map[string]int) string {
	names := slices.Sorted(maps.Keys(of))
	slices.SortStableFunc(names, func(a, b string) int { return of[b] - of[a] })
	for i, name := range names {
		names[i] = fmt.Sprintf("%d %s", of[name], name)
	}
	return strings.Join(names, ", ")
}

func addrs(nodes []slotmap.Node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Addr)
	}
	return strings.Join(list, ", ")
}

func orDash(n int) string {
	if n == 0 {
		return "-"
	}
	return fmt.Sprint(n)
}

func milliseconds(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d.Microseconds())/1000)
}
