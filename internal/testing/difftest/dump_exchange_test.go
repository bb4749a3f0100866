//go:build integration

package difftest

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// dumpExchange is a step that dumps a key on both sides. Then each side restores the payload
// of the other side. The payloads may differ, but the restored values must be equal.
type dumpExchange struct {
	node     int
	from, to string
}

func (t dumpExchange) run(d *comparer) error {
	at := connID{t.node, cleanConn}
	dump := newCommand(kindOnly, "DUMP "+t.from)
	if err := d.send(at, dump); err != nil {
		return err
	}
	a, b, err := d.payloads(at, dump)
	if err != nil || a == "" || b == "" {
		return err
	}
	restore := command{args: []string{"RESTORE", t.to, "0", "", "REPLACE"}}
	if err := d.sendEach(at, with(restore, 3, b), with(restore, 3, a)); err != nil {
		return err
	}
	if _, err := d.receive(at, restore); err != nil {
		return err
	}
	return d.readKeys(at, []string{t.to}, false)
}

// payloads receives the reply to DUMP from both sides of the comparison, and returns the two payloads. A payload is ""
// if its reply contains none.
func (d *comparer) payloads(at connID, dump command) (a, b string, err error) {
	rawA, _, err := d.a.receive(at)
	if err != nil {
		return "", "", d.connError(at, d.a, err)
	}
	rawB, _, err := d.b.receive(at)
	if err != nil {
		return "", "", d.connError(at, d.b, err)
	}
	d.log.add(at, dump, rawA)
	if err := d.compare(at, dump, rawA, rawB); err != nil {
		return "", "", err
	}
	return payload(rawA), payload(rawB), nil
}

func payload(raw []byte) string {
	v := parse(raw)
	if v.kind != resp.Bulk {
		return ""
	}
	return v.text
}

func with(c command, i int, arg string) command {
	c.args = slices.Clone(c.args)
	c.args[i] = arg
	return c
}

// sendEach sends a different command to each side.
func (d *comparer) sendEach(at connID, toA, toB command) error {
	d.commands++
	if err := d.a.send(at, d.a.request(nil, toA)); err != nil {
		return d.connError(at, d.a, err)
	}
	if err := d.b.send(at, d.b.request(nil, toB)); err != nil {
		return d.connError(at, d.b, err)
	}
	return nil
}
