package cache

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A Ticket links an exchange (requests that are sent together, and their replies) to the cache entries that the
// replies will fill.
//
// The exchange includes a PTTL command for each entry, so that the cache knows when the key expires. The cache cannot
// rely on an invalidation for this, because Redis may send it late.
//
// The PTTL commands are sent before the reads. In the opposite order, a key could expire between its read and its
// PTTL. The cache would then store the value without knowing that it has expired.
type Ticket struct {
	reads   []*Read
	entries []*entry // the reserved entries of all reads, in order
	sentAt  time.Duration
	epoch   uint64
	source  *source // set at the first reply; stays nil on a connection without tracking

	// Replies has one element per read: the index of that read's reply among all replies of the exchange.
	Replies []int
}

// Add adds the read q to the ticket. Use it for reads for which Call.Lookup has returned the verdict Fetch.
func (t *Ticket) Add(q *Read) {
	t.reads = append(t.reads, q)
	for _, e := range q.entries {
		if e != nil {
			t.entries = append(t.entries, e)
		}
	}
}

// Begin writes one PTTL command for each reserved cache entry to x, which must be empty. The caller must then append
// the read commands to x, in the order in which they were passed to Add.
func (t *Ticket) Begin(s *Store, x *conn.RequestBatch) {
	for _, e := range t.entries {
		askExpiry(x, e)
	}
	for i := range t.reads {
		t.Replies = append(t.Replies, len(t.entries)+i)
	}
	t.attach(s, x)
}

// askExpiry appends a PTTL command for the key of e to the exchange x.
func askExpiry(x *conn.RequestBatch, e *entry) {
	x.Request = resp.AppendBulk(append(x.Request, "*2\r\n$4\r\npttl\r\n"...), e.key())
	x.Ends = append(x.Ends, len(x.Request))
}

func (t *Ticket) attach(s *Store, x *conn.RequestBatch) {
	t.sentAt, t.epoch, x.Tag = s.now(), s.events.epoch.Load(), t
}

// Finish stores the replies of x in the cache. Entries without a usable reply are released. Call Finish only when the
// wait for x is over.
func (t *Ticket) Finish(s *Store, x *conn.RequestBatch) {
	if t.source != nil && x.Answered() == len(x.Ends) {
		t.fillAll(s, x)
	}
	for _, e := range t.entries {
		s.release(e)
	}
}

func (t *Ticket) fillAll(s *Store, x *conn.RequestBatch) {
	next := 0 // position of the next reply to PTTL
	for i, q := range t.reads {
		rest := q.values(x.Reply(t.Replies[i]))
		for _, e := range q.entries {
			value := rest
			if q.isList {
				size := resp.ReadValue(rest).Size
				value, rest = rest[:size], rest[size:]
			}
			if e == nil {
				continue
			}
			if e.source.Load() == t.source {
				s.fillUntilExpiry(e, value, resp.ReadValue(x.Reply(next)))
			}
			next++
		}
	}
}

// values returns the part of a reply that contains the values of the keys. It returns nil if the reply
// must not be cached.
func (q *Read) values(reply []byte) []byte {
	switch {
	case !isStorable(reply):
		return nil
	case !q.isList:
		return reply
	}
	if n, header, ok := resp.ReadArray(reply); ok && n == len(q.keys) {
		return reply[header:]
	}
	return nil
}

// isStorable returns false for an error, which starts with '-' or '!'. It also returns false for a reply that starts
// with RESP3 attributes ('|'), because an error may follow them.
func isStorable(reply []byte) bool { return reply[0] != '-' && reply[0] != '!' && reply[0] != '|' }

// noSuchKey is the reply to PTTL for a key that does not exist.
const noSuchKey = -2

// fillUntilExpiry stores a value in the entry e. The entry expires no later than its key. The parameter `ttl` is the
// node's reply to PTTL for that key.
func (s *Store) fillUntilExpiry(e *entry, value []byte, ttl resp.Value) {
	if len(value) == 0 || ttl.Kind != resp.Int {
		return
	}
	life := s.opts.MaxAge
	switch {
	case ttl.Int == noSuchKey:
		life = min(life, MaxMissingAge)
		if !s.opts.Missing && !s.noCluster.Load() {
			value = nil
		}
	case e.isGet() && resp.Kind(value[0]) == resp.Null:
		// The key exists but the value is null. This happens if MGET reads a key that is not a string. GET and MGET
		// share their cache entries, so a cached null would be returned to GET too. But GET must fail with WRONGTYPE
		// for this key, so cache nothing.
		return
	case ttl.Int >= 0 && ttl.Int <= life.Milliseconds():
		life = time.Duration(ttl.Int) * time.Millisecond
	}
	s.fill(e, value, e.readAt+life)
}

// reset prepares t for the next exchange.
func (t *Ticket) reset() {
	clear(t.reads)
	clear(t.entries)
	t.reads, t.entries, t.Replies, t.source = t.reads[:0], t.entries[:0], t.Replies[:0], nil
}
