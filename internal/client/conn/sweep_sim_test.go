//go:build !race

package conn

import (
	"container/heap"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/window"
)

// A policy is how the clients of a simulation limit their calls.
type policy int

const (
	withWindow policy = iota
	noWindow
	fixedPool // of poolSize, whose callers wait in order
)

const (
	poolSize = 100
	perTurn  = 300 // requests that the node takes from one connection at a time; about 16 KiB
)

// A simulation runs one cell in a bubble of package synctest. It drives real connections, but plays their readers, their
// writers and all callers from one goroutine, which is fast enough for thousands of cells.
type simulation struct {
	*cell
	policy policy
	began  time.Time
	now    time.Duration
	events events
	posted int

	links     []*simLink
	calls     []*simCall
	reply     []byte
	busy      bool          // the node is in a turn
	sendsTill time.Duration // when the node's network has sent all replies
	score
}

// A score is what the callers and the node have seen.
type score struct {
	Classes []tally
	Served  int // successes of calls that began during the cell's peak
	Piled   int // the most bytes of replies that the node has held
}

type tally struct {
	Calls, InTime int
	P99           time.Duration
	took          []time.Duration
}

type simCall struct {
	RequestBatch
	link        *simLink
	class       int
	began, cost time.Duration
	over        bool
	then        func()
}

// A simLink is one client, with its connection and the network behind it.
type simLink struct {
	net.Conn
	sim              *simulation
	conn             *Conn
	readDeadline     time.Time
	arrives, returns time.Duration // of the last bytes in each direction, which nothing can overtake
	input            []*simCall    // at the node
	waiting          []*simCall    // for the pool
	borrowed         int
}

type event struct {
	at    time.Duration
	order int
	do    func()
}

type events []event

func (e events) Len() int      { return len(e) }
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].order < e[j].order
}
func (e *events) Push(any) {}
func (e *events) Pop() any { return nil }

func (s *simulation) at(t time.Duration, do func()) {
	s.posted++
	s.events = append(s.events, event{t, s.posted, do})
	heap.Fix(&s.events, len(s.events)-1)
}

func simulate(c *cell, p policy) score {
	s := &simulation{cell: c, policy: p, began: time.Now(), reply: []byte("+OK\r\n")}
	if c.replyBytes > 0 {
		s.reply = fmt.Appendf(nil, "$%d\r\n%s\r\n", c.replyBytes, strings.Repeat("v", c.replyBytes))
	}
	for range c.clients {
		s.connect()
	}
	s.Classes = make([]tally, len(c.classes))
	for i := range c.classes {
		s.startClass(i)
	}
	for len(s.events) > 0 {
		e, last := s.events[0], len(s.events)-1
		s.events[0], s.events = s.events[last], s.events[:last]
		if last > 0 {
			heap.Fix(&s.events, 0)
		}
		if e.at > s.now {
			time.Sleep(e.at - s.now)
			s.now = e.at
		}
		e.do()
	}
	for i := range s.Classes {
		if n := &s.Classes[i]; n.Calls > 0 {
			slices.Sort(n.took)
			n.P99, n.took = n.took[len(n.took)*99/100], nil
		}
	}
	return s.score
}

func (s *simulation) connect() {
	l := &simLink{sim: s}
	l.conn = &Conn{nc: l, opts: Options{ReadBuffer: defaultBuffer, Distance: new(window.MinDelay), YieldCredit: new(YieldCredit)}, buf: make([]byte, 1), wakeWriter: make(chan struct{}, 1)}
	l.conn.window = window.New(new(window.MinDelay))
	if s.policy == withWindow {
		l.conn.opts.MaxInFlight = 1_000_000
	}
	s.links = append(s.links, l)
	s.submit(&simCall{link: l, class: -1}) // the handshake
}

// startClass plans the calls of a class. They are the same under each policy, unless the callers loop.
func (s *simulation) startClass(class int) {
	k, random := &s.classes[class], rand.New(rand.NewPCG(s.seed, uint64(class)))
	var arrive func()
	arrive = func() {
		if s.now < cellEnds {
			s.call(class, s.links[random.IntN(len(s.links))], random, nil)
			s.at(s.now+time.Duration(random.ExpFloat64()/k.rate(s.now)*float64(time.Second)), arrive)
		}
	}
	if k.rate != nil {
		s.at(callsBegin, arrive)
	}
	for i := range k.workers {
		var again func()
		again = func() {
			if s.now < cellEnds {
				s.call(class, s.links[i%len(s.links)], random, func() { s.at(s.now+k.pause, again) })
			}
		}
		s.at(callsBegin+time.Duration(random.Int64N(int64(time.Millisecond))), again)
	}
	for t := faultBegins; k.burst > 0 && t < cellEnds; t += burstEvery {
		s.at(t, func() {
			for i := range k.burst {
				s.call(class, s.links[i%len(s.links)], random, nil)
			}
		})
	}
}

func (s *simulation) call(class int, l *simLink, random *rand.Rand, then func()) {
	k := &s.classes[class]
	x := &simCall{link: l, class: class, began: s.now, cost: s.cost, then: then}
	if s.mixedCosts { // one call in 50 makes half of the work
		if x.cost = s.cost / 2; random.IntN(50) == 0 {
			x.cost += 25 * s.cost
		}
	}
	patience, cause := k.patience, context.DeadlineExceeded
	if k.fickle > 0 && random.IntN(20) == 0 {
		patience = 1 + time.Duration(random.Int64N(int64(k.fickle)))
	}
	if patience > 0 {
		if k.cancels || k.fickle > 0 {
			cause = context.Canceled
		} else {
			x.Deadline = s.began.Add(s.now + patience)
		}
		s.at(s.now+patience, func() {
			if !x.over && x.result != nil {
				l.conn.giveUp(&x.RequestBatch, cause)
				l.write()
			}
			s.end(x, false)
		})
	}
	l.waiting = append(l.waiting, x)
	l.checkOut()
}

// checkOut submits the calls that the pool, if there is one, has room for.
func (l *simLink) checkOut() {
	for len(l.waiting) > 0 && (l.sim.policy != fixedPool || l.borrowed < poolSize) {
		x := l.waiting[0]
		if l.waiting = l.waiting[1:]; !x.over {
			l.sim.submit(x)
		}
	}
}

func (s *simulation) submit(x *simCall) {
	x.Request, x.Flags, x.Tag = binary.BigEndian.AppendUint32(nil, uint32(len(s.calls))), Shared.If(x.class >= 0), x
	s.calls = append(s.calls, x)
	x.link.borrowed++
	if err := x.link.conn.Submit(&x.RequestBatch); err != nil {
		panic(err)
	}
	x.link.write()
}

func (s *simulation) end(x *simCall, inTime bool) {
	if x.over || x.class < 0 {
		return
	}
	x.over, x.replies = true, replies{}
	if x.began >= faultBegins {
		n := &s.Classes[x.class]
		n.Calls, n.took = n.Calls+1, append(n.took, s.now-x.began)
		if inTime {
			n.InTime++
			if x.began < s.peakEnds {
				s.Served++
			}
		}
	}
	if x.then != nil {
		x.then()
	}
}

// write does the work of writeLoop.
func (l *simLink) write() {
	if c := l.conn; len(c.wakeWriter) > 0 {
		<-c.wakeWriter
		c.mu.Lock()
		defer c.mu.Unlock()
		for len(c.queued) > 0 {
			c.writePiece(true)
		}
		c.writing = false
	}
}

// read does the work of readLoop.
func (l *simLink) read(p []byte, err error) {
	c := l.conn
	c.handleRead(p, err)
	for _, x := range c.completed {
		l.sim.end(x.Tag.(*simCall), true)
	}
	c.completed = c.completed[:0]
	l.write()
}

func (l *simLink) SetReadDeadline(t time.Time) error {
	if l.readDeadline = t; !t.IsZero() {
		l.sim.at(t.Sub(l.sim.began), func() {
			if l.readDeadline.Equal(t) {
				l.read(nil, os.ErrDeadlineExceeded)
			}
		})
	}
	return nil
}

func (l *simLink) Write(p []byte) (int, error) {
	s := l.sim
	var sent []*simCall
	for id := range slices.Chunk(p, 4) {
		sent = append(sent, s.calls[binary.BigEndian.Uint32(id)])
	}
	l.arrives = max(l.arrives, s.now+s.roundTrip(s.now)/2)
	s.at(l.arrives, func() {
		if l.input = append(l.input, sent...); !s.busy {
			s.busy = true
			s.at(s.now, s.turn)
		}
	})
	return len(p), nil
}

// turn is one turn of the node's event loop. Like Redis, it runs some requests of each connection, and only then replies.
func (s *simulation) turn() {
	var work time.Duration
	taken, found := make([]int, len(s.links)), false
	for i, l := range s.links {
		taken[i] = min(len(l.input), perTurn)
		for _, x := range l.input[:taken[i]] {
			work, found = work+x.cost, true
		}
		l.input = l.input[taken[i]:]
	}
	if s.busy = found; !found {
		return
	}
	if s.replyBytes > 0 { // the cost is that of the network
		work = 0
	}
	s.at(s.now+s.others(s.now)+work, func() {
		for i, l := range s.links {
			l.answer(taken[i])
		}
		s.turn()
	})
}

func (l *simLink) answer(n int) {
	s := l.sim
	send := func(at time.Duration, n int) {
		l.returns = max(l.returns, at+s.roundTrip(at)/2)
		s.at(l.returns, func() {
			p := s.reply
			if n > 1 {
				p = slices.Repeat(p, n)
			}
			l.borrowed -= n
			l.read(p, nil)
			l.checkOut()
		})
	}
	if s.replyBytes == 0 && n > 0 {
		send(s.now, n)
		return
	}
	for range n {
		s.sendsTill = max(s.sendsTill, s.now) + s.cost
		s.Piled = max(s.Piled, int((s.sendsTill-s.now)/s.cost)*s.replyBytes)
		send(s.sendsTill, 1)
	}
}
