//go:build integration

package difftest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// comparer sends the same commands to two sides and compares the replies. It sends the next
// commands only after both sides have answered.
type comparer struct {
	a, b *side

	// queued holds the commands in each open transaction.
	queued map[connID][]command

	classes  replyClasses
	accepted map[string]int // number of occurrences of each accepted difference
	commands int
	log      history
}

func newComparer(a, b deployment) (*comparer, error) {
	sideA, err := newSide(a)
	if err != nil {
		return nil, fmt.Errorf("side A: %w", err)
	}
	sideB, err := newSide(b)
	if err != nil {
		sideA.close()
		return nil, fmt.Errorf("side B: %w", err)
	}
	return &comparer{a: sideA, b: sideB, queued: map[connID][]command{}, classes: replyClasses{}, accepted: map[string]int{}}, nil
}

func (d *comparer) close() {
	d.a.close()
	d.b.close()
}

// exchange sends commands to each side in a single write, and compares the replies. It returns the
// replies of side A.
func (d *comparer) exchange(at connID, commands ...command) ([][]byte, error) {
	if err := d.send(at, commands...); err != nil {
		return nil, err
	}
	return d.receive(at, commands...)
}

func (d *comparer) send(at connID, commands ...command) error {
	for _, s := range []*side{d.a, d.b} {
		var requests []byte
		for _, c := range commands {
			requests = s.request(requests, c)
		}
		if err := s.send(at, requests); err != nil {
			return d.connError(at, s, err)
		}
	}
	d.commands += len(commands)
	return nil
}

func (s *side) send(at connID, requests []byte) error {
	c, err := s.conn(at)
	if err != nil {
		return err
	}
	return c.send(requests)
}

// receive reads the reply to each command from both sides, d.a and d.b, and compares the two replies. If one side
// closes the connection, the other side must close it too.
func (d *comparer) receive(at connID, commands ...command) ([][]byte, error) {
	replies := make([][]byte, 0, len(commands))
	for _, c := range commands {
		rawA, endedA, err := d.a.receive(at)
		if err != nil {
			return nil, d.connError(at, d.a, err)
		}
		rawB, endedB, err := d.b.receive(at)
		if err != nil {
			return nil, d.connError(at, d.b, err)
		}
		d.log.add(at, c, rawA)
		if endedA != endedB {
			return nil, d.differs(at, c, rawA, rawB)
		}
		if endedA {
			d.drop(at)
			break
		}
		if err := d.compare(at, c, rawA, rawB); err != nil {
			return nil, err
		}
		replies = append(replies, rawA)
	}
	return replies, nil
}

// receive returns the next reply. If the node has closed the connection, ended is true.
func (s *side) receive(at connID) (reply []byte, ended bool, err error) {
	c := s.conns[at]
	if c == nil {
		return nil, true, nil
	}
	reply, err = c.receive()
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, true, nil
	}
	return reply, false, err
}

// drop closes the connection on both sides.
func (d *comparer) drop(at connID) {
	d.a.drop(at)
	d.b.drop(at)
	delete(d.queued, at)
}

func (d *comparer) compare(at connID, c command, rawA, rawB []byte) error {
	d.classes.add(rawA)
	queued := d.queued[at]
	d.track(at, c, rawA)
	if bytes.Equal(rawA, rawB) {
		return nil
	}
	a, b := d.a.normalize(parse(rawA), at.node), d.b.normalize(parse(rawB), at.node)
	if d.sameReply(c, queued, a, b) {
		return nil
	}
	return d.differs(at, c, rawA, rawB)
}

// track records the commands in the connection's open transaction, to compare the elements of the reply to EXEC.
//
// An EXEC or DISCARD with extra arguments may leave the transaction open, but track forgets the commands anyway. This is
// harmless, because such a transaction will fail and return no elements.
func (d *comparer) track(at connID, c command, raw []byte) {
	switch {
	case string(raw) == "+QUEUED\r\n":
		d.queued[at] = append(d.queued[at], c)
	case c.is("EXEC"), c.is("DISCARD"), c.is("RESET"):
		delete(d.queued, at)
	}
}

// sameReply reports whether two replies match, or differ in an accepted way. For EXEC, it compares the replies of the
// queued commands one by one.
func (d *comparer) sameReply(c command, queued []command, a, b value) bool {
	if !c.is("EXEC") || a.kind != resp.Array || len(a.elems) != len(queued) {
		return c.mode.same(a, b) || d.accept(c, a, b)
	}
	if b.kind != resp.Array || len(b.elems) != len(queued) {
		return false
	}
	for i, inner := range queued {
		if !d.sameReply(inner, nil, a.elems[i], b.elems[i]) {
			return false
		}
	}
	return true
}

// accept counts the difference between two replies if it is an accepted one.
func (d *comparer) accept(c command, a, b value) bool {
	name, ok := acceptedDifferences.find(c, a.String(), b.String())
	if ok {
		d.accepted[name]++
	}
	return ok
}

func (d *comparer) differs(at connID, c command, rawA, rawB []byte) error {
	return fmt.Errorf("%v %v\nA: %s\nB: %s", at, c, d.a.show(rawA, at), d.b.show(rawB, at))
}

// show returns the text of a reply for an error message. The text contains both the raw and
// the normalized reply.
func (s *side) show(raw []byte, at connID) string {
	if raw == nil {
		return "closed the connection"
	}
	return fmt.Sprintf("%q\n   %v", raw, s.normalize(parse(raw), at.node))
}

func (d *comparer) connError(at connID, s *side, err error) error {
	name := "B"
	if s == d.a {
		name = "A"
	}
	return fmt.Errorf("%v of side %s: %w", at, name, err)
}
