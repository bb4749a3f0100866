package batch

import (
	"slices"
	"strings"
)

// A popular key can occur many times in one MGET. Its slot rarely has other keys of the call, so its positions follow each other
// in their part. That makes it cheap to find the repeats: only neighbours are compared.
//
// Repeats are dropped within a request, after the call was divided into rounds. So the numbers of requests and round trips remain
// those of the Plan, and all code outside of `requests` sees each position.

// dropRepeats leaves only the first of equal neighbours in each part of an MGET. It does not change the original parts.
//
// One atomic command is sent as the caller has given it. Hooks get all keys too, and the client drops the repeats behind them. A
// BytesCodec gets a reply for each position, because it takes over their memory.
func (w *requests) dropRepeats() {
	r, isMGet := w.cmd.(*reads)
	if !isMGet || !w.divisible || w.hooks != nil || r.bytes != nil {
		return
	}
	all := w.parts
	for p := range all {
		if len(all[p].Keys) < 2 || !r.values.hasRepeats(all[p].Keys) {
			continue
		}
		if w.withRepeats == nil {
			w.withRepeats, w.parts = all, slices.Clone(all)
		}
		w.parts[p].Keys = slices.CompactFunc(slices.Clone(all[p].Keys), r.values.isSameKey)
	}
}

// answerRepeats gives each dropped position the result of its neighbour.
func (w *requests) answerRepeats() {
	for p, part := range w.withRepeats {
		if len(part.Keys) == len(w.parts[p].Keys) {
			continue
		}
		v := w.cmd.(*reads).values
		for n, i := range part.Keys[1:] {
			if earlier := part.Keys[n]; v.isSameKey(earlier, i) {
				v.copyResult(i, earlier)
			}
		}
	}
}

func (v *Values) isSameKey(i, j int) bool { return v.keys[i] == v.keys[j] }

func (v *Values) hasRepeats(positions []int) bool {
	for n, i := range positions[1:] {
		if v.isSameKey(positions[n], i) {
			return true
		}
	}
	return false
}

// copyResult gives position `to` the value or the failure of position `from`.
func (v *Values) copyResult(to, from int) {
	v.vals[to], v.present[to] = v.vals[from], v.present[from]
	if !v.sharesMemory { // a codec may use the string as bytes, and change them
		v.vals[to] = strings.Clone(v.vals[to])
	}
	if f, failed := v.failed[from]; failed {
		v.failed[to] = f
	}
}
