package cache

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A source identifies the connection through which entries were read. A source ends when the connection closes or the
// node's data is flushed, and all its entries then become invalid.
type source struct {
	replica bool
	ended   atomic.Bool

	// confirmedAt is the send time of the latest request that has got its reply. The client has received the
	// invalidations for all writes before that time, because a node sends replies and invalidations in order.
	//
	// confirmedEpoch is the value that events.epoch had at the time confirmedAt.
	confirmedAt, confirmedEpoch atomic.Uint64

	entries atomic.Int64 // number of stored entries
}

// confirm records that a request has got its reply. `at` and `epoch` are the time and the epoch at which the request
// was sent. The caller may pass values from before the send, but never from after it.
func (s *source) confirm(at time.Duration, epoch uint64) {
	raise(&s.confirmedAt, uint64(at))
	raise(&s.confirmedEpoch, epoch)
}

// A Link connects a Store to one connection with CLIENT TRACKING. It is a conn.Listener.
type Link struct {
	store  *Store
	addr   string
	source atomic.Pointer[source]
}

// NewLink returns the Link for a new connection to the node at addr.
func (s *Store) NewLink(addr string, replica bool) *Link {
	l := &Link{store: s, addr: addr}
	l.source.Store(&source{replica: replica})
	return l
}

// Answered is called when the first reply of an exchange arrives. The exchange has reserved cache entries for its
// replies. Answered records this connection as the source of these entries. After that, an invalidation that arrives
// on this connection can remove them.
func (l *Link) Answered(tag any) {
	from, t := l.source.Load(), tag.(*Ticket)
	from.confirm(t.sentAt, t.epoch)
	t.source = from
	for _, e := range t.entries {
		e.source.CompareAndSwap(nil, from) // a slow read may be sent to a second node as well; keep the source that answered first
	}
}

var invalidation = []byte(">2\r\n$10\r\ninvalidate\r\n")

// Pushed handles a push message.
func (l *Link) Pushed(message []byte) {
	keys, isInvalidation := bytes.CutPrefix(message, invalidation)
	if isInvalidation && l.invalidate(keys) {
		return
	}
	// If an invalidation has no list of keys, drop all entries of the connection. Redis sends such a message after
	// FLUSHALL. Dropping everything is also the safe choice for an unknown format.
	if bytes.Contains(message, []byte("invalidate\r\n")) {
		l.end(l.source.Swap(&source{replica: l.source.Load().replica}), Flushed, nil)
	}
}

// invalidate removes the entries for the keys in raw. It returns false if raw is not a RESP array of bulk strings.
func (l *Link) invalidate(raw []byte) bool {
	n, at, ok := resp.ReadArray(raw)
	for range n {
		key := resp.ReadValue(raw[at:])
		if key.Kind != resp.Bulk {
			return false
		}
		at += key.Size
		if l.store.invalidate(key.Text(true), l.source.Load()) {
			l.store.report(Invalidated, l.addr, nil)
		}
	}
	return ok
}

// Closed drops the entries of the connection, because the node no longer tracks their keys.
func (l *Link) Closed(cause error) { l.end(l.source.Load(), Disconnected, cause) }

func (l *Link) end(old *source, cause string, err error) {
	old.ended.Store(true)
	if old.entries.Load() > 0 {
		l.store.hasGarbage.Store(true)
		l.store.report(cause, l.addr, err)
	}
}

// Refused records that the node cannot track keys for this connection.
func (l *Link) Refused(cause error) {
	l.store.refusals.Add(1)
	l.store.report(Refused, l.addr, cause)
}

const pingEvery = Lease / 4

// KeepConfirmed sends PING while the connection c is idle, so that the cache entries that were read through c stay
// usable. Each reply proves that c still delivers invalidations: see Lease. No PING is sent while the cache has no
// such entries.
//
// KeepConfirmed returns when ctx ends or c closes.
func (l *Link) KeepConfirmed(ctx context.Context, c *conn.Conn) {
	ticker := time.NewTicker(pingEvery)
	defer ticker.Stop()
	for !c.Closing() {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		from := l.source.Load()
		if from.entries.Load() == 0 || l.store.now()-time.Duration(from.confirmedAt.Load()) < pingEvery/2 {
			continue
		}
		x := &conn.RequestBatch{Request: []byte("*1\r\n$4\r\nping\r\n")}
		new(Ticket).attach(l.store, x)
		_ = c.Do(ctx, x) // ignore the error: without a reply, the cached entries become unusable after the duration Lease
	}
}
