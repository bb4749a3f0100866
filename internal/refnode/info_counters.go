package refnode

import (
	"bytes"
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
)

// stats contains the counters for INFO. CONFIG RESETSTAT sets them to zero.
type stats struct {
	syncs       syncCounts
	connections int64
	commands    meter // commands that have run
	expired     int64 // number of keys that have expired

	evicted, hits, misses int64     // number of evicted keys, of lookups that found their key, and of lookups that did not
	refused               int64     // number of connections refused because of maxclients
	full                  stopwatch // how long the memory usage has been above maxmemory
	peakMemory            int64

	// passedOn prevents an error from being counted twice. It is true if a command failed inside the script that has
	// just ended. The error of that command is already counted. So if the script replies with an error too, countRun
	// does not count that reply.
	passedOn bool
	failures int64             // number of error replies
	byCode   map[string]*int64 // number of error replies for each error code, the first word of the reply
	calls    map[*command.Spec]*calls
}

// calls contains the counters of one command or subcommand.
type calls struct {
	ran      int64
	failed   int64 // calls that ran and replied with an error
	rejected int64 // calls that were refused before they ran

	took      time.Duration
	histogram [64]int64 // histogram[i] counts the calls that took more than 2^(i-1) and at most 2^i microseconds.
}

// countRun counts a command that has run. The parameter `reply` is empty if the
// client is blocked.
func (st *stats) countRun(spec *command.Spec, reply []byte, at time.Time, took time.Duration) {
	st.commands.add(at, 1)
	c := st.callsOf(spec)
	c.ran++
	c.took += took
	c.histogram[bits.Len64(uint64(max(took.Microseconds(), 1)-1))]++
	if (st.passedOn && bytes.HasPrefix(reply, []byte("-"))) || st.countError(reply) {
		c.failed++
	}
	st.passedOn = false
}

// countRejected counts a request that was refused before it ran. The parameter
// `spec` is nil if the command does not exist.
func (st *stats) countRejected(spec *command.Spec, reply []byte) {
	if st.countError(reply) && spec != nil {
		st.callsOf(spec).rejected++
	}
}

func (st *stats) callsOf(spec *command.Spec) *calls {
	c := st.calls[spec]
	if c == nil {
		c = &calls{}
		if st.calls == nil {
			st.calls = map[*command.Spec]*calls{}
		}
		st.calls[spec] = c
	}
	return c
}

// countError counts the reply if it is an error. It returns false if the reply is not an
// error.
func (st *stats) countError(reply []byte) bool {
	if len(reply) == 0 || reply[0] != '-' {
		return false
	}
	st.failures++
	code := errorCode(reply)
	count := st.byCode[string(code)]
	if count == nil {
		count = new(int64)
		if st.byCode == nil {
			st.byCode = map[string]*int64{}
		}
		st.byCode[string(code)] = count
	}
	*count++
	return true
}

// errorCode returns the first word of an error reply.
func errorCode(reply []byte) []byte {
	text := reply[1:]
	if end := bytes.IndexAny(text, " \r"); end >= 0 {
		text = text[:end]
	}
	return text
}

// countHits updates the keyspace hit and miss counters for a read command.
func (r *request) countHits() {
	for _, k := range r.keys {
		if r.node.keys.hasBytes(r.args[k.Arg]) {
			r.node.stats.hits++
		} else {
			r.node.stats.misses++
			r.node.notify(missEvent, "keymiss", r.arg(k.Arg))
		}
	}
}

// percentile returns the given percentile of the call durations in microseconds, rounded up to a power of
// two.
func (c *calls) percentile(percent float64) int64 {
	seen := int64(0)
	for i, count := range c.histogram {
		if seen += count; count > 0 && float64(seen) >= percent/100*float64(c.ran) {
			return 1 << i
		}
	}
	return 0
}

// used returns the commands that have counters, sorted by name.
func (st *stats) used() []*command.Spec {
	return slices.SortedFunc(maps.Keys(st.calls), func(a, b *command.Spec) int { return cmp.Compare(a.Name, b.Name) })
}
