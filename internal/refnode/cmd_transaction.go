package refnode

import (
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/command"
)

var transactionHandlers = map[string]handler{
	"multi":   (*request).multi,
	"exec":    (*request).execTransaction,
	"discard": (*request).discardTransaction,
	"watch":   (*request).watch,
	"unwatch": (*request).unwatch,
}

// A transaction contains the commands that were queued after MULTI.
type transaction struct {
	queued    []queuedCommand
	writes    bool // at least one of the commands is a write
	hasErrors bool // a command was refused, so EXEC will fail
}

type queuedCommand struct {
	args [][]byte
	spec *command.Spec
	keys []command.Key
}

// keys appends the keys of all queued commands to dst.
func (tx *transaction) keys(dst [][]byte) [][]byte {
	for _, q := range tx.queued {
		dst = appendKeys(dst, q.args, q.keys)
	}
	return dst
}

// isNeverQueued reports whether a command runs immediately even inside a transaction, as EXEC and WATCH do. All other
// commands are queued.
func isNeverQueued(name string) bool {
	switch name {
	case "exec", "discard", "multi", "watch", "quit", "reset":
		return true
	}
	return false
}

// queue adds the command to the transaction that the client has begun with MULTI.
func (r *request) queue() {
	tx := r.session.tx
	r.simple("QUEUED")
	if tx.hasErrors || r.session.watch.dirty {
		return // EXEC will fail, so the command is not needed
	}
	args := make([][]byte, len(r.args))
	for i, arg := range r.args {
		args[i] = slices.Clone(arg)
	}
	tx.queued = append(tx.queued, queuedCommand{args: args, spec: r.spec, keys: slices.Clone(r.keys)})
	tx.writes = tx.writes || r.isWrite()
}

func (r *request) multi() {
	if r.session.tx != nil {
		r.fail("ERR MULTI calls can not be nested")
		return
	}
	r.session.tx = &transaction{}
	r.ok()
}

func (r *request) discardTransaction() {
	if r.session.tx == nil {
		r.fail("ERR DISCARD without MULTI")
		return
	}
	r.node.discard(r.session)
	r.ok()
}

// discard removes the transaction and the watched keys of the session s.
func (n *Node) discard(s *session) {
	s.tx = nil
	n.unwatch(s)
}

func (r *request) execTransaction() {
	tx := r.session.tx
	switch {
	case tx == nil:
		r.fail("ERR EXEC without MULTI")
		return
	case tx.hasErrors:
		r.fail("EXECABORT Transaction discarded because of previous errors.")
	case r.session.watch.dirty:
		r.nullArray()
	default:
		r.runQueued(tx)
	}
	r.node.discard(r.session)
}

// runQueued runs the queued commands. No other command runs between them.
func (r *request) runQueued(tx *transaction) {
	r.session.tx = nil
	r.node.unwatch(r.session)
	r.array(len(tx.queued))
	whole := *r
	r.mustNotBlock = true
	if keys := tx.keys(r.queryKeys[:0]); len(keys) > 0 {
		r.slot = int(hashtag.SlotBytes(keys[0]))
	}
	for _, q := range tx.queued {
		r.args, r.spec, r.keys = q.args, q.spec, q.keys
		if refusal := r.refuseQueued(); refusal != "" {
			r.fail(refusal)
			continue
		}
		r.run()
	}
	r.args, r.spec, r.keys, r.mustNotBlock = whole.args, whole.spec, whole.keys, false
}

// A watch contains the keys that a client watches with WATCH.
type watch struct {
	keys  map[string]struct{}
	dirty bool // one of the keys has changed
}

func (r *request) watch() {
	if r.session.tx != nil {
		r.fail("ERR WATCH inside MULTI is not allowed")
		return
	}
	if !r.session.watch.dirty {
		for _, key := range r.keyNames() {
			r.node.keys.watch(r.session, key)
		}
	}
	r.ok()
}

func (r *request) unwatch() {
	r.node.unwatch(r.session)
	r.ok()
}

// watch makes the session s watch a key. When the key changes, s.watch.dirty becomes true.
func (k *keyspace) watch(s *session, key string) {
	if s.watch.keys == nil {
		s.watch.keys = map[string]struct{}{}
	}
	s.watch.keys[key] = struct{}{}
	watchers := k.watchers[key]
	if watchers == nil {
		watchers = map[*session]struct{}{}
		k.watchers[key] = watchers
	}
	watchers[s] = struct{}{}
}

// unwatch removes all watched keys of the session s.
func (n *Node) unwatch(s *session) {
	for key := range s.watch.keys {
		for _, k := range n.databases {
			delete(k.watchers[key], s)
			if len(k.watchers[key]) == 0 {
				delete(k.watchers, key)
			}
		}
	}
	s.watch = watch{}
}
