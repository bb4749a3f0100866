package refnode

import (
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A blockedClient is a client whose command cannot finish yet. Most such commands wait for a key to change. The
// exception is WAIT, which waits until enough replicas have received all writes.
type blockedClient struct {
	session *session
	args    [][]byte
	spec    *command.Spec
	keys    []command.Key
	names   []string // names of the keys; empty for WAIT
	attempt attempt
	timeout time.Duration // 0: no timeout
	done    chan struct{} // closed when the field `reply` is set
	reply   []byte
}

// An attempt is a function that tries to run a blocking command without waiting. If the command would have to wait,
// the function appends no reply and returns false.
type attempt func(r *request) (served bool)

// blockedClients are the blocked clients of a node. Clients that wait for the same key are
// served in the order in which they were blocked.
type blockedClients struct {
	byKey       map[string][]*blockedClient
	changedKeys []string // keys that clients wait for and that have changed since serveBlocked last ran
	all         map[*blockedClient]struct{}
}

func newBlockedClients() *blockedClients {
	return &blockedClients{byKey: map[string][]*blockedClient{}, all: map[*blockedClient]struct{}{}}
}

func (b *blockedClients) add(w *blockedClient) {
	b.all[w] = struct{}{}
	for _, key := range w.names {
		if !slices.Contains(b.byKey[key], w) {
			b.byKey[key] = append(b.byKey[key], w)
		}
	}
}

// remove removes a blocked client. It returns false if the client is no longer
// blocked.
func (b *blockedClients) remove(w *blockedClient) bool {
	if _, ok := b.all[w]; !ok {
		return false
	}
	delete(b.all, w)
	for _, key := range w.names {
		b.byKey[key] = slices.DeleteFunc(b.byKey[key], func(x *blockedClient) bool { return x == w })
		if len(b.byKey[key]) == 0 {
			delete(b.byKey, key)
		}
	}
	return true
}

// keyChanged must be called after each change to a key. If a client is blocked on the key, the change is recorded.
func (b *blockedClients) keyChanged(key string) {
	if len(b.byKey[key]) > 0 && !slices.Contains(b.changedKeys, key) {
		b.changedKeys = append(b.changedKeys, key)
	}
}

// tryOrBlock tries to run the command, and blocks the client if the command has to wait. Where blocking is not
// allowed, for example in a transaction, the client gets a null reply instead.
func (r *request) tryOrBlock(timeout time.Duration, try attempt) {
	if try(r) {
		return
	}
	if r.mustNotBlock {
		r.nullArray()
		return
	}
	w := &blockedClient{
		session: r.session, spec: r.spec, keys: slices.Clone(r.keys), names: r.keyNames(),
		attempt: try, timeout: timeout, done: make(chan struct{}),
	}
	for _, arg := range r.args {
		w.args = append(w.args, slices.Clone(arg))
	}
	r.blocked = w
}

func (n *Node) block(w *blockedClient) {
	n.blocked.add(w)
	w.session.blocked = w
	w.session.endCommand(w.spec)
}

// serveBlocked retries the commands of clients that wait for changed keys. For each key, it
// begins with the client that was blocked first.
func (n *Node) serveBlocked(now time.Time) {
	for len(n.blocked.changedKeys) > 0 && !n.isBusy() {
		key := n.blocked.changedKeys[0]
		n.blocked.changedKeys = n.blocked.changedKeys[1:]
		for _, w := range slices.Clone(n.blocked.byKey[key]) {
			if w.session.isGone() {
				continue // skip a disconnected client: its command would pop an element that nobody receives
			}
			r := request{node: n, session: w.session, args: w.args, spec: w.spec, keys: w.keys, now: now, mustNotBlock: true, isRetry: true, changedKey: key}
			// If the key has changed in another database, the attempt finds nothing, and the client stays blocked.
			n.keys = n.database(w.session.db)
			if w.attempt(&r) {
				n.unblock(w, r.out)
				r.noteDuration(0)
			}
		}
	}
}

// unblock sends the given reply to a blocked client. It returns false if the client is no longer
// blocked.
func (n *Node) unblock(w *blockedClient, reply []byte) bool {
	if !n.blocked.remove(w) {
		return false
	}
	w.reply = reply
	if n.stats.countError(reply) {
		n.stats.callsOf(w.spec).failed++
	}
	w.session.blocked, w.session.lastAt = nil, n.now()
	if w.session.getsPushes() {
		w.session.out.holdPushes() // hold back new push messages, so that the client gets this reply first
	}
	close(w.done)
	return true
}

// awaitReply waits until the blocked client has its reply or its timeout has passed. It
// returns false if the connection has ended.
func (s *session) awaitReply(w *blockedClient, muted bool) bool {
	if !s.waitFor(w.done, w.timeout) {
		return false
	}
	if !s.node.acquire() {
		return false
	}
	s.node.unblock(w, s.node.timeoutReply(w)) // sends the timeout reply, unless the client has already been served
	s.node.release()
	if !muted {
		s.out.pending = append(s.out.pending, w.reply...)
	}
	return true
}

// redirectBlocked finds the blocked clients that wait for a key that this node no longer serves. It unblocks each of
// them with an error such as MOVED.
func (n *Node) redirectBlocked() {
	if n.cfg.Standalone {
		return
	}
	for w := range n.blocked.all {
		if w.waitsForReplicas() {
			continue
		}
		read := !w.spec.Flags.Has(command.Write)
		if d := n.view.RecheckBlocked([]byte(w.names[0]), w.session.readonly, read); d.Kind != view.Serve {
			n.unblock(w, n.view.AppendError(nil, d))
		}
	}
}

// unblockAll sends an error to all blocked clients and closes their connections. It is called when this node becomes
// a replica.
func (n *Node) unblockAll() {
	const text = "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
	if n.dialect.DemotionRedirectsBlocked {
		n.redirectBlocked()
	}
	for w := range n.blocked.all {
		w.session.quit = true
		n.unblock(w, resp.AppendError(nil, text))
	}
}
