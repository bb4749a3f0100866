package worker

import (
	"fmt"
	"net"
	"strings"
	"time"
)

// floorNode holds a connection to one master, and the encoded requests to send to that master.
type floorNode struct {
	addr string
	conn net.Conn

	requests []byte
	ends     []int  // end of each request in the field `requests`
	next     int    // index of the next request to send; wraps around to 0
	reply    string // expected reply to every request
	buf      []byte // buffer for reads
}

func dialFloorNode(addr string) (*floorNode, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &floorNode{addr: addr, conn: conn, buf: make([]byte, 256<<10)}, nil
}

// checkReply sends one request and checks the whole reply. During the benchmark itself, replies are only counted.
func (n *floorNode) checkReply() error {
	if err := n.conn.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	if err := n.send(1); err != nil {
		return err
	}
	var got strings.Builder
	for got.Len() < len(n.reply) {
		read, err := n.conn.Read(n.buf)
		if err != nil {
			return err
		}
		got.Write(n.buf[:read])
		if !strings.HasPrefix(n.reply, got.String()) {
			return fmt.Errorf("floor: unexpected reply %.100q", got.String())
		}
	}
	return nil
}

// send sends the given number of requests, starting at the index n.next. Requests that are adjacent in memory are sent
// with one Write.
func (n *floorNode) send(requests int) error {
	for requests > 0 {
		first := n.next
		n.next = min(first+requests, len(n.ends))
		requests -= n.next - first
		start := 0
		if first > 0 {
			start = n.ends[first-1]
		}
		if _, err := n.conn.Write(n.requests[start:n.ends[n.next-1]]); err != nil {
			return err
		}
		n.next %= len(n.ends)
	}
	return nil
}

// receive calls Read once, and returns the number of replies that this Read completed. If the last reply is
// incomplete, *partial is set to the number of its bytes received so far. Pass the same pointer to the next call.
func (n *floorNode) receive(partial *int) (replies int, err error) {
	read, err := n.conn.Read(n.buf)
	if err != nil {
		return 0, err
	}
	if *partial == 0 && n.buf[0] != n.reply[0] {
		return 0, fmt.Errorf("floor: unexpected reply %.100q", n.buf[:read])
	}
	*partial += read
	replies = *partial / len(n.reply)
	*partial %= len(n.reply)
	return replies, nil
}

// stream simulates the given number of concurrent calls. Each call consists of perCall requests to this node. When all
// replies to a call have arrived, the next call is sent.
func (n *floorNode) stream(count *counter, perCall, calls int) error {
	if err := n.conn.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	sent := newSendTimes(calls)
	sent.push(calls)
	if err := n.send(perCall * calls); err != nil {
		return err
	}
	partial, answered := 0, 0
	for outstanding := perCall * calls; outstanding > 0; {
		replies, err := n.receive(&partial)
		if err != nil {
			return err
		}
		count.addKeys(replies)
		outstanding -= replies
		answered += replies
		complete := answered / perCall
		answered %= perCall
		if complete == 0 {
			continue
		}
		count.addLatency(time.Since(sent.pop(complete)))
		if !count.running() {
			continue
		}
		sent.push(complete)
		outstanding += complete * perCall
		if err := n.send(complete * perCall); err != nil {
			return err
		}
	}
	return nil
}

// sendTimes is a ring buffer with the times at which calls were sent.
type sendTimes struct {
	at         []time.Time
	head, tail int
}

func newSendTimes(n int) *sendTimes { return &sendTimes{at: make([]time.Time, n)} }

// push adds the current time n times.
func (s *sendTimes) push(n int) {
	now := time.Now()
	for range n {
		s.at[s.tail] = now
		s.tail = (s.tail + 1) % len(s.at)
	}
}

// pop removes the n oldest send times and returns the oldest one.
func (s *sendTimes) pop(n int) time.Time {
	oldest := s.at[s.head]
	s.head = (s.head + n) % len(s.at)
	return oldest
}
