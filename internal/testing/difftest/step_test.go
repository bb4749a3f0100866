//go:build integration

package difftest

// A step is a unit of work that runs on both sides, that is, on the two deployments that are compared.
type step interface {
	// run executes the step. It returns an error if the sides differ.
	run(d *comparer) error
}

// pipeline is a step that sends several commands in one write.
type pipeline struct {
	at       connID
	commands []command
}

func (p pipeline) run(d *comparer) error {
	_, err := d.exchange(p.at, p.commands...)
	return err
}

// closingRequest is a step that sends raw bytes which make the node close the connection. The step compares the
// replies that arrived before the connection closed.
type closingRequest struct {
	at  connID
	raw string
}

func (f closingRequest) run(d *comparer) error {
	c := command{args: []string{f.raw}}
	a, err := d.a.untilEnd(f)
	if err != nil {
		return d.connError(f.at, d.a, err)
	}
	b, err := d.b.untilEnd(f)
	if err != nil {
		return d.connError(f.at, d.b, err)
	}
	d.drop(f.at)
	for i := range max(len(a), len(b)) {
		rawA, rawB := elementAt(a, i), elementAt(b, i)
		d.log.add(f.at, c, rawA)
		if rawA == nil || rawB == nil {
			return d.differs(f.at, c, rawA, rawB)
		}
		if err := d.compare(f.at, c, rawA, rawB); err != nil {
			return err
		}
	}
	return nil
}

func (s *side) untilEnd(f closingRequest) (replies [][]byte, err error) {
	if err := s.send(f.at, []byte(f.raw)); err != nil {
		return nil, err
	}
	for {
		reply, ended, err := s.receive(f.at)
		if ended || err != nil {
			return replies, err
		}
		replies = append(replies, reply)
	}
}

// elementAt returns replies[i], or nil if there is no such element.
func elementAt(replies [][]byte, i int) []byte {
	if i < len(replies) {
		return replies[i]
	}
	return nil
}
