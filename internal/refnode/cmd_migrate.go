package refnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A migration is one MIGRATE command.
type migration struct {
	addr     string
	db       int64
	timeout  time.Duration
	copy     bool
	replace  bool
	auth     bool // send AUTH, even if the password is empty
	user, pw string
	keys     [][]byte // the keys to move; request.collect removes those that do not exist
	payloads [][]byte
	ttls     []int64 // in ms; 0 means that the key does not expire
}

// migrate runs MIGRATE. It holds the node's lock the whole time, just as MIGRATE blocks the single thread of Redis.
//
// So the move is atomic for the clients of this node. But if the target does not answer, the whole node is blocked
// until the timeout.
func (r *request) migrate() {
	m, refusal := r.migration()
	if refusal != "" {
		r.fail(refusal)
		return
	}
	if err := r.collect(m); err != nil {
		r.fail("ERR " + err.Error())
		return
	}
	if len(m.keys) == 0 {
		r.simple("NOKEY")
		return
	}
	replies, err := r.node.sendKeys(m)
	if !m.copy {
		for i, reply := range replies {
			if reply == "" {
				r.node.deleteKey(r.now, string(m.keys[i]))
			}
		}
	}
	for _, reply := range replies {
		if reply != "" {
			r.fail("ERR Target instance replied with error: " + reply)
			return
		}
	}
	if err != nil {
		r.fail("IOERR " + err.Error())
		return
	}
	r.ok()
}

// migration parses the arguments of MIGRATE.
func (r *request) migration() (m *migration, refusal string) {
	m = &migration{addr: net.JoinHostPort(r.arg(1), r.arg(2)), keys: r.args[3:4]}
options:
	for i := 6; i < len(r.args); i++ {
		left := len(r.args) - i - 1
		switch word := r.arg(i); {
		case equalsAny(word, "copy"):
			m.copy = true
		case equalsAny(word, "replace"):
			m.replace = true
		case equalsAny(word, "auth"):
			if left < 1 {
				return nil, "ERR syntax error"
			}
			m.auth, m.pw = true, r.arg(i+1)
			i++
		case equalsAny(word, "auth2"):
			if left < 2 {
				return nil, "ERR syntax error"
			}
			m.auth, m.user, m.pw = true, r.arg(i+1), r.arg(i+2)
			i += 2
		case equalsAny(word, "keys"):
			if len(r.args[3]) != 0 {
				return nil, "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
			}
			m.keys = r.args[i+1:]
			break options
		default:
			return nil, "ERR syntax error"
		}
	}
	timeout, ok1 := decimal.Parse(r.args[5])
	db, ok2 := decimal.Parse(r.args[4])
	if !ok1 || !ok2 {
		return nil, "ERR value is not an integer or out of range"
	}
	if timeout <= 0 {
		timeout = 1000
	}
	m.db, m.timeout = db, time.Duration(min(timeout, maxPause))*time.Millisecond
	return m, ""
}

// collect reads the values of the keys. It removes missing keys from the list.
func (r *request) collect(m *migration) error {
	named := m.keys
	m.keys = nil
	for _, key := range named {
		if !r.node.keys.hasBytes(key) {
			continue
		}
		payload, err := r.node.dumpPayload(string(key))
		if err != nil {
			return fmt.Errorf("migrate key %q: %w", key, err)
		}
		ttl := int64(0)
		if at, ok := r.node.keys.data.Deadline(string(key)); ok {
			ttl = max(at.Sub(r.now).Milliseconds(), 1)
		}
		m.keys = append(m.keys, key)
		m.payloads = append(m.payloads, payload)
		m.ttls = append(m.ttls, ttl)
	}
	return nil
}

var errWriting = errors.New("error or timeout writing to target instance")

// sendKeys sends the keys to the target and returns one reply per key: "" if the key was stored, or an error text.
//
// If the connection fails, the list of replies is incomplete. A key without a reply may or may not have been stored.
func (n *Node) sendKeys(m *migration) (replies []string, err error) {
	ctx, cancel := context.WithTimeout(n.ctx, m.timeout)
	defer cancel()
	conn, err := n.cfg.Network.Dial(ctx, m.addr)
	switch {
	case err != nil && ctx.Err() == nil:
		return nil, errWriting // Redis reports a failed dial as a write error, because it notices the failure only at the first write
	case err != nil:
		return nil, errors.New("error or timeout connecting to the client")
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if _, err := conn.Write(m.requests()); err != nil {
		return nil, errWriting
	}
	return m.read(conn)
}

// requests returns the requests for the target.
func (m *migration) requests() []byte {
	var out []byte
	add := func(args ...any) { out, _ = resp.AppendRequest(out, args) }
	switch {
	case m.user != "":
		add("AUTH", m.user, m.pw)
	case m.auth:
		add("AUTH", m.pw)
	}
	if m.db != 0 {
		add("SELECT", m.db)
	}
	for i, key := range m.keys {
		args := []any{"RESTORE-ASKING", key, m.ttls[i], m.payloads[i]}
		if m.replace {
			args = append(args, "REPLACE")
		}
		add(args...)
	}
	return out
}

// read reads the replies of the target.
func (m *migration) read(conn net.Conn) (replies []string, err error) {
	in := replyLines{conn: conn}
	refused, err := m.readGreetings(&in)
	for range m.keys {
		var text string
		if err == nil {
			text, err = in.reply()
		}
		if err != nil {
			return replies, errors.New("error or timeout reading to target instance")
		}
		if refused != "" {
			text = refused
		}
		replies = append(replies, text)
	}
	return replies, nil
}

// readGreetings reads the replies to AUTH and SELECT, if these commands were sent. It returns the text of the first
// error reply.
func (m *migration) readGreetings(in *replyLines) (refused string, err error) {
	for _, sent := range []bool{m.auth, m.db != 0} {
		if !sent {
			continue
		}
		text, err := in.reply()
		if err != nil {
			return "", err
		}
		if refused == "" {
			refused = text
		}
	}
	return refused, nil
}

// replyLines reads lines from a connection.
type replyLines struct {
	conn net.Conn
	buf  []byte
}

// reply reads the next reply and returns its error text, or "" if it is not an error. Reading one line is enough,
// because the target of MIGRATE sends only one-line replies.
func (l *replyLines) reply() (refusal string, err error) {
	for {
		if line, rest, ok := bytes.Cut(l.buf, []byte("\r\n")); ok {
			l.buf = rest
			text, _ := bytes.CutPrefix(line, []byte("-"))
			if len(text) == len(line) {
				return "", nil
			}
			return string(text), nil
		}
		var chunk [4 << 10]byte
		n, err := l.conn.Read(chunk[:])
		if n == 0 && err != nil {
			return "", err
		}
		l.buf = append(l.buf, chunk[:n]...)
	}
}
