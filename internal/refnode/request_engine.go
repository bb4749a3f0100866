package refnode

import (
	"bytes"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/engine"
)

// runInEngine runs the command in the engine and appends its reply.
func (r *request) runInEngine() { r.out, _ = r.callEngine(r.out, r.spec.Name, r.args) }

// callEngine runs a command in the engine and appends the reply to dst.
func (r *request) callEngine(dst []byte, name string, args [][]byte) ([]byte, *engine.Wait) {
	call := engine.Call{Name: name, Args: args, Proto: r.session.proto, Now: r.now, NoTouch: r.session.noTouch && name != "touch"}
	dst, result := r.node.keys.data.Exec(dst, call)
	r.node.record(result, r.now)
	if result.Verbatim {
		r.node.propagate(r.now, args)
	}
	return dst, result.Wait
}

func (r *request) keyNames() []string {
	names := make([]string, len(r.keys))
	for i, k := range r.keys {
		names[i] = r.arg(k.Arg)
	}
	return names
}

// BulkStrings returns all bulk strings in a reply, including the bulk strings in arrays.
func BulkStrings(reply []byte) [][]byte {
	var found [][]byte
	for len(reply) > 0 {
		end := bytes.Index(reply, []byte("\r\n"))
		if reply[0] != '$' {
			reply = reply[end+2:]
			continue
		}
		n := 0
		for _, digit := range reply[1:end] {
			n = 10*n + int(digit-'0')
		}
		found = append(found, reply[end+2:end+2+n])
		reply = reply[end+2+n+2:]
	}
	return found
}

// keyExpired is called before an expired key is removed.
func (n *Node) keyExpired(key string) {
	n.stats.expired++
	n.notify(engine.ExpiredEvent, "expired", key)
	n.replicateExpiry(key)
}

// keyChanged is called after each change of a key.
func (n *Node) keyChanged(key string) { n.blocked.keyChanged(key) }

// apply runs a command received from the master. It skips the checks that are meant for clients.
func (n *Node) apply(at time.Time, args [][]byte) {
	r := &n.masterRequest
	r.args, r.out, r.now, r.mustNotBlock = args, r.out[:0], at, true
	n.expire(at)
	if refusal := r.identify(); refusal != "" {
		return
	}
	r.run()
	n.serveBlocked(at)
}

func toBytes(texts ...string) [][]byte {
	args := make([][]byte, len(texts))
	for i, text := range texts {
		args[i] = []byte(text)
	}
	return args
}

// record processes the result of a command. It updates everything that depends on the changed keys, and sends
// result.Effects to the replicas.
func (n *Node) record(result engine.Result, now time.Time) {
	for _, key := range result.Changed {
		n.keys.noteChange(key)
	}
	for _, e := range result.Events {
		n.notify(e.Class, e.Name, e.Key)
	}
	for _, effect := range result.Effects {
		n.propagate(now, toBytes(effect...))
	}
}
