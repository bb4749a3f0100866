package refnode

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/acl"
	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// diagnostics is what a node records for MONITOR, SLOWLOG, LATENCY and ACL LOG.
type diagnostics struct {
	monitors   []*session
	slow       []slowCommand // the newest is last
	nextSlowID int64
	spikes     map[string]*spikes // keyed by LATENCY event name
	denials    acl.Log
}

var diagnosticHandlers = map[string]handler{
	"monitor":           (*request).monitor,
	"slowlog|get":       (*request).slowlogGet,
	"slowlog|len":       func(r *request) { r.int(int64(len(r.node.diagnostics.slow))) },
	"slowlog|reset":     (*request).slowlogReset,
	"slowlog|help":      (*request).listSubcommands,
	"latency|latest":    (*request).latencyLatest,
	"latency|history":   (*request).latencyHistory,
	"latency|reset":     (*request).latencyReset,
	"latency|histogram": (*request).latencyHistogram,
	"latency|help":      (*request).listSubcommands,
}

type slowCommand struct {
	id, unix, micros int64
	args             []string
	addr, client     string
}

// noteDuration records a slow command for SLOWLOG and LATENCY.
func (r *request) noteDuration(took time.Duration) {
	s, d := &r.node.settings, &r.node.diagnostics
	if s.spikeMillis > 0 && took.Milliseconds() >= s.spikeMillis {
		r.noteSpike(took.Milliseconds())
	}
	if s.slowMicros < 0 || took.Microseconds() < s.slowMicros || r.spec.Flags.Has(command.SkipSlowlog) || r.blocked != nil {
		return
	}
	d.slow = append(d.slow, slowCommand{d.nextSlowID, r.node.now().Unix(), took.Microseconds(), abbreviate(r.redactedArgs()), r.session.remote, r.session.name})
	d.slow = lastOf(d.slow, s.count("slowlog-max-len"))
	d.nextSlowID++
}

func lastOf[T any](items []T, n int) []T { return items[max(len(items)-n, 0):] }

func abbreviate(args [][]byte) (short []string) {
	const maxArgs, maxBytes = 32, 128
	for i, arg := range args {
		switch {
		case i == maxArgs-1 && len(args) > maxArgs:
			return append(short, fmt.Sprintf("... (%d more arguments)", len(args)-i))
		case len(arg) > maxBytes:
			short = append(short, fmt.Sprintf("%s... (%d more bytes)", arg[:maxBytes], len(arg)-maxBytes))
		default:
			short = append(short, string(arg))
		}
	}
	return short
}

func (r *request) slowlogGet() {
	slow, count, ok := r.node.diagnostics.slow, int64(10), true
	if len(r.args) > 2 {
		count, ok = decimal.Parse(r.args[2])
	}
	switch {
	case len(r.args) > 3:
		r.failSubcommand()
		return
	case !ok || count < -1:
		r.fail("ERR count should be greater than or equal to -1")
		return
	case count >= 0:
		slow = lastOf(slow, int(min(count, math.MaxInt32)))
	}
	r.array(len(slow))
	for _, c := range slices.Backward(slow) {
		r.array(6)
		r.ints(c.id, c.unix, c.micros)
		r.array(len(c.args))
		r.bulks(c.args...)
		r.bulks(c.addr, c.client)
	}
}

func (r *request) slowlogReset() {
	r.node.diagnostics.slow = nil
	r.ok()
}
