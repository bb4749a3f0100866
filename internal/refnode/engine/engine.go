// Package engine stores the keys and values of one node and runs the data commands.
// It knows nothing about clusters, connections or other nodes.
package engine

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// An Engine stores data and runs commands on it. It is not safe for concurrent use: the node
// must hold its lock during every call.
//
// Commands set, copy and remove expiry times as in Redis. But an Engine does not delete expired
// keys: the caller must do that.
type Engine struct {
	Version dialect.Version // the server to imitate; the zero value means Redis 7.0
	Limits  Limits
	Random  *rand.Rand // source of randomness for SPOP and similar commands

	Standalone bool // there are no slots, so the patterns of SORT may name any key

	// Closed may be nil. When this channel is closed, a long-running command ends early with an error.
	Closed <-chan struct{}

	entries map[string]*entry
	size    int64 // sum of the sizes of all entries
	running cmd   // reused for each command
}

// Limits are the server's size limits for values. A small value uses a compact encoding: listpack or intset. When
// the value grows beyond a limit, it switches to another encoding, which does not preserve the element order.
type Limits struct {
	HashEntries, HashValue     int
	ZSetEntries, ZSetValue     int
	IntsetEntries              int
	StreamEntries, StreamBytes int // maximum size of one block of a stream
	SparseBytes                int // maximum size of a HyperLogLog in sparse encoding
	StringBytes                int // maximum length to which commands may grow a string
	ReplyBytes                 int // maximum size of the reply buffer that Exec appends to
}

// New returns an empty engine with the default limits of Redis.
func New() *Engine {
	return &Engine{
		Limits: Limits{
			HashEntries: 512, HashValue: 64, ZSetEntries: 128, ZSetValue: 64, IntsetEntries: 512,
			StreamEntries: 100, StreamBytes: 4096, SparseBytes: 3000, StringBytes: 512 << 20, ReplyBytes: 1 << 30,
		},
		Random:  rand.New(rand.NewPCG(rand.Uint64(), 0)),
		entries: map[string]*entry{},
	}
}

// Sibling returns an empty engine with the settings of e, for another database of the same node.
func (e *Engine) Sibling() *Engine {
	return &Engine{
		Version: e.Version, Limits: e.Limits, Random: e.Random, Standalone: e.Standalone, Closed: e.Closed,
		entries: map[string]*entry{},
	}
}

// A Call is one command for an Engine.
type Call struct {
	Name  string        // the name in package command, such as "get" or "xgroup|create"
	Args  [][]byte      // the whole request; the caller must have checked the arity
	Proto resp.Protocol // protocol version of the reply
	Now   time.Time     // time at which the command runs

	NoTouch bool // do not update the LRU and LFU data of the command's keys
}

// A Result describes what a command has done. Its slices are valid until the next command.
type Result struct {
	Changed []string // keys that WATCH and client-side caching must treat as modified
	Events  []Event  // keyspace events, in the order in which they happened

	// Effects are the commands that replicas must run. They are deterministic: their result does not depend on
	// the clock or on random numbers.
	Effects [][]string
	// Verbatim means that replicas must run the original command unchanged. Effects is empty in that case.
	Verbatim bool

	// Wait is set if XREAD or XREADGROUP has found nothing and has the option BLOCK.
	Wait *Wait
}

// An Event is a keyspace event.
type Event struct {
	Class     byte // the letter for this class of events in notify-keyspace-events
	Name, Key string
}

// Runs reports whether the engine has the command with the given name.
func Runs(name string) bool { return handlers[name] != nil }

// Exec runs one command and appends the reply to dst. It never blocks, so the caller must pass the
// non-blocking form of a command, such as LPOP for BLPOP.
func (e *Engine) Exec(dst []byte, call Call) ([]byte, Result) {
	c := &e.running
	*c = cmd{
		Engine: e, name: call.Name, args: appendStrings(reuse(c.args), call.Args), proto: call.Proto, now: call.Now.UnixMilli(), out: dst,
		noTouch: call.NoTouch,
		Changed: reuse(c.Changed), Events: reuse(c.Events), Effects: reuse(c.Effects),
	}
	if err := c.run(); err != nil {
		c.out = resp.AppendError(dst, err.Error())
	} else if c.isOverfull() {
		c.out = resp.AppendError(dst, fmt.Sprintf("ERR clustertest limits replies to %d MiB", e.Limits.ReplyBytes>>20))
	}
	for _, key := range c.Changed {
		e.measure(key)
	}
	c.Verbatim = len(c.Changed) > 0 && len(c.Effects) == 0
	dst, c.out = c.out, nil
	return dst, c.Result
}

func reuse[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// appendStrings converts args to strings. All strings share one allocation.
func appendStrings(dst []string, args [][]byte) []string {
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	var all strings.Builder
	all.Grow(size)
	for _, arg := range args {
		all.Write(arg)
		dst = append(dst, all.String()[all.Len()-len(arg):])
	}
	return dst
}

// IsNull reports whether a reply is null in RESP2 or RESP3.
func IsNull(reply []byte) bool {
	switch string(reply) {
	case "$-1\r\n", "*-1\r\n", "_\r\n":
		return true
	}
	return false
}

// Deadline returns the expiry time of a key. It returns false if the key has no expiry time.
func (e *Engine) Deadline(key string) (at time.Time, ok bool) {
	if ms := e.deadline(key); ms != 0 {
		return time.UnixMilli(ms), true
	}
	return time.Time{}, false
}

// SetDeadline sets the expiry time of key; the zero Time removes it. It does nothing if key does not exist.
func (e *Engine) SetDeadline(key string, at time.Time) {
	switch found := e.entries[key]; {
	case found == nil:
	case at.IsZero():
		found.deadline = 0
	default:
		found.deadline = at.UnixMilli()
	}
}

// Delete removes key and reports whether it existed.
func (e *Engine) Delete(key string) bool {
	existed := e.exists(key)
	e.size -= e.Size(key)
	delete(e.entries, key)
	return existed
}

// Flush removes all keys.
func (e *Engine) Flush() { e.entries, e.size = map[string]*entry{}, 0 }

// Keys iterates over all keys in unspecified order.
func (e *Engine) Keys() iter.Seq[string] { return maps.Keys(e.entries) }

func (e *Engine) has(f dialect.Feature) bool { return e.Version.Has(f) }
