package refnode

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// tracking records which clients may have cached which keys.
//
// Invalidations are collected while the node's lock is held, and are sent just before the lock is released. This
// guarantees that a client first gets the complete reply to a read, and only then the invalidation for it.
//
// As in Redis, the map `readers` holds client IDs. Pointers to sessions would keep closed clients in memory.
//
// Clients are notified in the order of their IDs. The order is visible if several clients REDIRECT their invalidations
// to the same connection.
type tracking struct {
	clients map[int64]*session            // clients with CLIENT TRACKING ON, by ID
	readers map[string]map[int64]struct{} // for each key, the IDs of the clients that have read it since its last change
	writer  *session                      // the client whose command is running, or nil

	due     []invalidation
	changed map[string]*session // for BCAST: the changed keys, each with its last writer

	expiry   *time.Timer // fires when the next key expires; nil if no timer is scheduled
	expiryAt time.Time
}

type invalidation struct {
	to   *session
	keys []string // nil means all keys
}

func newTracking() *tracking {
	return &tracking{clients: map[int64]*session{}, readers: map[string]map[int64]struct{}{}, changed: map[string]*session{}}
}

func (t *tracking) stop(s *session) {
	s.tracker = nil
	delete(t.clients, s.id) // as in Redis, the client's ID stays in t.readers until the keys that it has read change
}

// noteRead records that a client with CLIENT TRACKING has read the keys of r. `ran` is the command that has just run.
//
// If a script called that command, r must be the request that started the script, such as EVAL. noteRead then tracks
// all keys that the script declares, even those that the command did not read. Redis 7.0 does the same.
func (t *tracking) noteRead(r *request, ran *command.Spec) {
	s := r.session
	if !s.tracker.remembersReads() || !ran.Flags.Has(command.ReadOnly) || isScript(ran.Name) {
		return
	}
	for _, key := range r.keyNames() {
		if t.readers[key] == nil {
			t.readers[key] = map[int64]struct{}{}
		}
		t.readers[key][s.id] = struct{}{}
	}
}

func (t *tracking) noteChange(key string) {
	if len(t.clients)+len(t.readers) > 0 {
		t.invalidate(key)
		t.changed[key] = t.writer
	}
}

func (t *tracking) noteFlush() {
	clear(t.readers)
	for _, id := range slices.Sorted(maps.Keys(t.clients)) {
		if s := t.clients[id]; s != t.writer {
			t.due = append(t.due, invalidation{to: s})
		}
	}
	if t.writer != nil && t.writer.tracker != nil { // as in Redis, the client that flushes is told last
		t.due = append(t.due, invalidation{to: t.writer})
	}
}

func (s *session) ignoresWritesOf(writer *session) bool { return s.tracker.noLoop && s == writer }

// collectBroadcasts queues the invalidations for clients in BCAST mode. A client gets one invalidation per prefix,
// which lists the changed keys with that prefix. Prefixes without changed keys are skipped.
func (t *tracking) collectBroadcasts() {
	if len(t.changed) == 0 {
		return
	}
	changed := slices.Sorted(maps.Keys(t.changed))
	for _, s := range t.clients {
		for _, prefix := range s.tracker.prefixes {
			keys := slices.DeleteFunc(slices.Clone(changed), func(key string) bool {
				return !strings.HasPrefix(key, prefix) || s.ignoresWritesOf(t.changed[key])
			})
			if len(keys) > 0 {
				t.due = append(t.due, invalidation{s, keys})
			}
		}
	}
	clear(t.changed)
}

func (n *Node) sendInvalidations() {
	t := n.tracking
	if (len(t.clients)+len(t.changed)+len(t.due) == 0 && n.settings.events == "") || n.isBusy() || n.ctx.Err() != nil {
		return
	}
	t.limitReaders(n.settings.maxTrackedKeys)
	t.collectBroadcasts()
	for _, i := range t.due {
		if i.to.tracker != nil {
			n.sendInvalidation(i)
		}
	}
	t.due = nil
	n.closeOverflowed()
	n.scheduleExpiry()
}

func (n *Node) sendInvalidation(i invalidation) {
	receiver, redirect := i.to, i.to.tracker.redirect
	if redirect != 0 {
		receiver = n.sessions.find(redirect)
	}
	switch {
	case receiver == nil:
		i.to.tracker.brokenRedirect = true
		if i.to.proto == resp.RESP3 {
			n.push(i.to, func(dst []byte) []byte {
				return resp.AppendInt(resp.AppendBulk(resp.RESP3.AppendPush(dst, 2), "tracking-redir-broken"), redirect)
			})
		}
	case receiver.proto == resp.RESP3 || (redirect != 0 && receiver.isSubscriber()):
		n.push(receiver, func(dst []byte) []byte { return i.append(dst, receiver.proto) })
	}
}

func (i invalidation) append(dst []byte, proto resp.Protocol) []byte {
	if proto == resp.RESP3 {
		dst = resp.AppendBulk(proto.AppendPush(dst, 2), "invalidate")
	} else {
		dst = resp.AppendBulk(resp.AppendBulk(proto.AppendPush(dst, 3), "message"), "__redis__:invalidate")
	}
	if i.keys == nil {
		return i.to.proto.AppendNull(dst) // as in Redis, use the RESP version of the tracking client, even if REDIRECT sends the message to a client with another version
	}
	dst = resp.AppendArray(dst, len(i.keys))
	for _, key := range i.keys {
		dst = resp.AppendBulk(dst, key)
	}
	return dst
}

// scheduleExpiry sets a timer for the time when the next key expires.
//
// Without the timer, keys would expire only when a command runs. An idle client would then not get its cache
// invalidation or keyspace event in time.
func (n *Node) scheduleExpiry() {
	t := n.tracking
	for _, k := range n.databases {
		next := k.deadlines.byTime
		if len(next) == 0 || k.lazy || (t.expiry != nil && !next[0].at.Before(t.expiryAt)) {
			continue
		}
		t.stopTimer()
		t.expiryAt = next[0].at
		t.expiry = time.AfterFunc(max(t.expiryAt.Sub(n.dataClock()), time.Nanosecond), n.expireWhenDue)
	}
}

func (t *tracking) stopTimer() {
	if t.expiry != nil {
		t.expiry.Stop()
		t.expiry = nil
	}
}

func (n *Node) expireWhenDue() {
	if n.acquire() {
		defer n.release()
		n.expireNow()
	}
}

// Expire removes the expired keys, and tells the clients and replicas. A paused node does so at its next command.
func (n *Node) Expire() {
	if n.acquireUnlessPaused(nil) {
		defer n.release()
		n.expireNow()
	}
}

func (n *Node) expireNow() {
	n.tracking.stopTimer()
	if !n.isBusy() {
		n.expire(n.dataNow())
		n.serveBlocked(n.dataNow())
		n.updateReplicas()
	}
}

// limitReaders invalidates tracked keys until at most `most` keys remain. If `most` is 0, there is no limit.
func (t *tracking) limitReaders(most int) {
	for key := range t.readers {
		if most == 0 || len(t.readers) <= most {
			return
		}
		t.invalidate(key)
	}
}

func (t *tracking) invalidate(key string) {
	for _, id := range slices.Sorted(maps.Keys(t.readers[key])) {
		if s := t.clients[id]; s != nil && !s.tracker.broadcast && !s.ignoresWritesOf(t.writer) {
			t.due = append(t.due, invalidation{s, []string{key}})
		}
	}
	delete(t.readers, key)
}

func (t *tracking) addInfo(i *info) {
	items, prefixes := 0, map[string]bool{}
	for _, readers := range t.readers {
		items += len(readers)
	}
	for _, s := range t.clients {
		for _, prefix := range s.tracker.prefixes {
			prefixes[prefix] = true
		}
	}
	i.add("tracking_total_keys", len(t.readers))
	i.add("tracking_total_items", items)
	i.add("tracking_total_prefixes", len(prefixes))
}
