package cache

import (
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A Read is one request of a Call: a command with one key, or an MGET within one slot.
type Read struct {
	keys    []string // empty if the read bypasses the cache
	variant []byte
	isList  bool // the reply is an array with one element for each key
	// entries has one element per key. After Lookup has returned Fetch, it holds the entries that this
	// read has reserved and must fill. An element is nil if no entry was reserved for its key.
	entries []*entry
	fetches bool
	shared  *entry // entry that another caller filled while this read was waiting; otherwise nil

	// Age is the age of the oldest cached value in the reply. It is set when Lookup returns Hit.
	Age time.Duration
}

// Keys returns the number of keys.
func (q *Read) Keys() int { return len(q.keys) }

// A Call holds the cache state of one client call, such as a GET or a batch. To use it, set View, add all reads, call
// Answer, and finally call Close.
type Call struct {
	View
	Reads []Read

	// These are the indexes of the reads that the cache has not answered.
	Tracked []int // their replies will be cached
	Plain   []int // their replies will not
	Waiting []int // another caller is already fetching their replies

	fetchBytes  int           // size of the requests that this call sends to fill the cache; at most maxFetchBytes
	patienceEnd time.Duration // when to stop waiting for entries that another caller's batch is fetching (see batchPatience); 0 if not set yet

	// These buffers are reused by the next call, to avoid allocations.
	keys    []string
	entries []*entry
	variant []byte
	reply   []byte
	tickets []*Ticket
	timer   *time.Timer
	issued  int // number of tickets in use
}

// AddCommand adds a command to the call. The call must have no other reads. The command must be cacheable (see the
// function Answers), and its arguments must be valid.
func (c *Call) AddCommand(info *command.Info, args []any) {
	keys, isList := args[1:2], info.Name == "mget"
	if isList {
		keys = args[1:]
	}
	for _, key := range keys {
		c.keys = append(c.keys, command.Text(key))
	}
	c.variant, _ = appendVariant(c.variant, info.Name, args)
	c.add(info.Name, Read{keys: c.keys, variant: c.variant, isList: isList})
}

// AddEncoded adds one request of an MGET that was split by slot. The request is a RESP-encoded GET or MGET, and must
// not be modified before Close.
func (c *Call) AddEncoded(request []byte) {
	if c.store.opts.Cacheable != nil {
		// The parsed keys point into the memory of the request. The user's callback Options.Cacheable receives these
		// keys and may keep them, so parse a copy.
		request = slices.Clone(request)
	}
	first := len(c.keys)
	c.keys, _ = appendArgs(c.keys, request)
	var q Read
	if args := c.keys[first:]; len(args) >= 2 {
		q.isList = strings.EqualFold(args[0], "mget")
		if q.isList || (len(args) == 2 && strings.EqualFold(args[0], "get")) {
			q.keys = args[1:]
		}
	}
	c.add("mget", q)
}

func (c *Call) add(command string, q Read) {
	if slices.ContainsFunc(q.keys, func(key string) bool { return !c.wants(command, key) }) {
		q.keys = nil
	}
	first := len(c.entries)
	c.entries = append(c.entries, make([]*entry, len(q.keys))...)
	q.entries = c.entries[first:]
	c.Reads = append(c.Reads, q)
}

// Lookup searches the cache for q. The verdict tells the caller what to do next. If mayFetch is false, the verdict is
// never Fetch. The reply is valid until the next Lookup.
//
// An MGET within one slot is a hit only if all its keys are cached. Such an MGET must be atomic, so it cannot mix
// cached values with values that are read later.
func (c *Call) Lookup(q *Read, mayFetch bool) (reply []byte, verdict Verdict) {
	if q.shared != nil {
		q.entries[0] = q.shared
		return c.replyTo(q), Hit
	}
	var count [Wait + 1]int
	for i, key := range q.keys {
		n := c.store.nameOf(key, q.variant)
		q.entries[i], verdict = c.judge(&n)
		count[verdict]++
	}
	allHit := count[Hit] == len(q.keys)
	switch {
	case len(q.keys) == 0:
		return nil, Skip
	case allHit && q.isConsistent():
		return c.replyTo(q), Hit
	case count[Pass] > 0 || !mayFetch || !c.hasRoomFor(q):
		return nil, Pass
	case (allHit || count[Fetch] > 0) && c.reserve(q, allHit):
		return nil, Fetch
	default:
		return nil, Wait
	}
}

// maxFetchBytes limits the total size of the requests that one call sends to fill the cache. If the requests were
// larger, the router would send them on a connection without CLIENT TRACKING. Such a connection gets no invalidations,
// so its replies could not be cached.
//
// When a call reaches the limit, it reads its remaining keys without caching them. Later calls can cache these keys.
// The exception is a single-slot MGET that exceeds the limit by itself: it cannot be split, so it is never cached.
const maxFetchBytes = 1 << 20

// hasRoomFor reports whether the call can send the read q without exceeding maxFetchBytes. If so, it adds the size of
// q's requests to c.fetchBytes.
func (c *Call) hasRoomFor(q *Read) bool {
	size := c.fetchBytes
	for _, key := range q.keys {
		size += 2 * (len(key) + len("*2\r\n$4\r\npttl\r\n$1000\r\n\r\n"))
	}
	if size > maxFetchBytes {
		return false
	}
	c.fetchBytes = size
	return true
}

// isConsistent reports whether the cached values of q's keys form an atomic snapshot. This is true if all entries came
// from the same connection and are still valid.
//
// For example, another client sets the keys a and b with one MSET. On each connection, the invalidations of both keys
// arrive before any reply with a new value. So by the time the new value of a is cached, the old value of b is gone,
// provided that both came from the same connection.
func (q *Read) isConsistent() bool {
	from := q.entries[0].source.Load()
	return !slices.ContainsFunc(q.entries, func(e *entry) bool { return e.source.Load() != from || e.state.Load() != ready })
}

func (c *Call) replyTo(q *Read) []byte {
	for _, e := range q.entries {
		q.Age = max(q.Age, c.now-e.readAt)
	}
	if !q.isList {
		return q.entries[0].reply
	}
	c.reply = resp.AppendArray(c.reply[:0], len(q.keys))
	for _, e := range q.entries {
		c.reply = append(c.reply, e.reply...)
	}
	return c.reply
}

// reserve inserts empty cache entries for the keys of q. The Call c must later fill these entries. If the parameter
// `all` is false, reserve skips the keys that are already cached or being fetched.
//
// An entry is reserved before its read is sent. So an invalidation that arrives before the caller has decoded the reply
// still finds it.
//
// reserve returns false if it has reserved no entry. This can happen when other callers reserve the same keys first.
func (c *Call) reserve(q *Read, all bool) bool {
	for i, old := range q.entries {
		q.entries[i] = nil
		if all || !c.keeps(old) {
			n := c.store.nameOf(q.keys[i], q.variant)
			q.entries[i] = c.store.reserve(&n, old, c.now, len(c.Reads) > 1)
		}
		q.fetches = q.fetches || q.entries[i] != nil
	}
	return q.fetches
}

// keeps reports whether the call keeps the existing cache entry e instead of fetching the reply again. It
// keeps e if it can use e now, or if another caller is already fetching the reply for e. If e is nil, the result is
// false.
func (c *Call) keeps(e *entry) bool {
	if e == nil {
		return false
	}
	state := e.state.Load()
	return (state == ready && c.accepts(e)) || (state == reserved && !c.store.hasMoved(e))
}

// NewTicket returns an empty Ticket. The Ticket is valid until c.Close is called.
func (c *Call) NewTicket() *Ticket {
	c.issued++
	if c.issued > len(c.tickets) {
		c.tickets = append(c.tickets, new(Ticket))
	}
	return c.tickets[c.issued-1]
}

// Close releases the entries that were reserved but not filled, and resets c. It reports whether the buffers of c are
// small enough for c to be reused.
func (c *Call) Close() (small bool) {
	for i := range c.Reads {
		for _, e := range c.Reads[i].entries {
			if e != nil && c.Reads[i].fetches {
				c.store.release(e)
			}
		}
	}
	for _, t := range c.tickets[:c.issued] {
		t.reset()
	}
	c.fetchBytes, c.patienceEnd, c.peeked = 0, 0, nil
	c.Tracked, c.Plain, c.Waiting = c.Tracked[:0], c.Plain[:0], c.Waiting[:0]
	clear(c.Reads)
	clear(c.keys)
	clear(c.entries)
	c.Reads, c.keys, c.entries, c.variant, c.issued = c.Reads[:0], c.keys[:0], c.entries[:0], c.variant[:0], 0
	return cap(c.keys) <= 4096 && cap(c.reply) <= 64<<10
}
