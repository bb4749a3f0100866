package refnode

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
)

// spikes is the history of one LATENCY event. A spike is a duration that reaches the setting
// latency-monitor-threshold.
type spikes struct {
	samples []spike // at most one spike per second; the newest is last
	longest int64
}

type spike struct{ unix, millis int64 }

func (r *request) noteSpike(millis int64) {
	const maxSamples = 160
	d, event, now := &r.node.diagnostics, "command", r.node.now().Unix()
	if r.spec.Flags.Has(command.Fast) {
		event = "fast-command"
	}
	if d.spikes == nil {
		d.spikes = map[string]*spikes{}
	}
	s := cmp.Or(d.spikes[event], &spikes{})
	d.spikes[event], s.longest = s, max(s.longest, millis)
	if last := lastOf(s.samples, 1); len(last) > 0 && last[0].unix == now {
		last[0].millis = max(last[0].millis, millis)
		return
	}
	s.samples = lastOf(append(s.samples, spike{now, millis}), maxSamples)
}

func (r *request) latencyLatest() {
	all := r.node.diagnostics.spikes
	r.array(len(all))
	for _, event := range slices.Sorted(maps.Keys(all)) {
		last := lastOf(all[event].samples, 1)[0]
		r.array(4)
		r.label(event).ints(last.unix, last.millis, all[event].longest)
	}
}

func (r *request) latencyHistory() {
	samples := cmp.Or(r.node.diagnostics.spikes[r.arg(2)], &spikes{}).samples
	r.array(len(samples))
	for _, s := range samples {
		r.array(2)
		r.ints(s.unix, s.millis)
	}
}

func (r *request) latencyReset() {
	all := r.node.diagnostics.spikes
	before := len(all)
	maps.DeleteFunc(all, func(event string, _ *spikes) bool { return r.selects(event) })
	r.int(int64(before - len(all)))
}

// selects reports whether a LATENCY subcommand asks for any of the given names. A subcommand asks for the names in its
// arguments. Without arguments, it asks for all names.
func (r *request) selects(names ...string) bool {
	return len(r.args) == 2 || slices.ContainsFunc(r.args[2:], func(arg []byte) bool { return equalsAny(string(arg), names...) })
}

func (r *request) latencyHistogram() {
	st := &r.node.stats
	shown := slices.DeleteFunc(st.used(), func(spec *command.Spec) bool {
		container, _, _ := strings.Cut(spec.Name, "|")
		return st.calls[spec].ran == 0 || !r.selects(spec.Name, container)
	})
	r.pairs(len(shown))
	for _, spec := range shown {
		var buckets []int64
		sum := int64(0)
		for i, count := range st.calls[spec].histogram {
			sum += count
			if count > 0 {
				buckets = append(buckets, 1<<i, sum)
			}
		}
		r.label(spec.Name).pairs(2)
		r.label("calls").int(sum)
		r.label("histogram_usec").pairs(len(buckets) / 2)
		r.ints(buckets...)
	}
}
