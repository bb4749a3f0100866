package main

// increments counts INCR calls by their outcome. The package comment explains the names of the fields.
type increments struct {
	acknowledged, unknown, refused int64

	lost, replication, doubled int64
}

func (n *increments) add(o increments) {
	n.acknowledged += o.acknowledged
	n.unknown += o.unknown
	n.refused += o.refused
	n.lost += o.lost
	n.replication += o.replication
	n.doubled += o.doubled
}

// incrementHistory has the results of all increments of one counter. Only one caller increments the
// counter, so each reply shows whether earlier increments were executed, lost or doubled.
type incrementHistory struct {
	value int64 // value after the latest reply
	// unresolved is the number of increments whose outcome is still unknown. The number decreases when a later reply
	// shows that some of these increments were executed.
	unresolved int64
	counts     increments
	rollbacks  []rollback
}

// A rollback records that a counter went backwards: its value was lower than the result of an earlier INCR.
type rollback struct {
	value int64 // the value that the earlier INCR had returned
	lost  int64 // number of increments that were missing afterwards
}

// unknownValue is the value of a counter that could not be read.
const unknownValue = -1

// acknowledge records a reply to INCR.
func (h *incrementHistory) acknowledge(value int64) {
	h.counts.acknowledged++
	h.observe(value - 1) // the value before this increment
	h.value = value
}

// addUnknown records an increment with an unknown outcome. The server may have executed it, or may
// execute it later.
func (h *incrementHistory) addUnknown() {
	h.counts.unknown++
	h.unresolved++
}

// observe compares a new value of the counter with the last known value:
//   - If the counter has decreased, observe records a rollback.
//   - If it has increased, observe assumes that increments with an unknown outcome were executed. There are
//     h.unresolved such increments. If the increase is larger, the rest counts as increments that were executed twice.
func (h *incrementHistory) observe(value int64) {
	added := value - h.value
	if added < 0 {
		h.rollbacks = append(h.rollbacks, rollback{h.value, -added})
		added = 0
	}
	resolved := min(added, h.unresolved)
	h.unresolved -= resolved
	h.counts.doubled += added - resolved
	h.value = value
}

// finish returns the number of increments for each outcome. `value` is the final value of the counter. atLostMaster is
// the counter's value on the failed master, or unknownValue if no master failed.
//
// A missing increment is normally an error, and is counted in the field `lost`. But if the failed master executed the
// increment and did not replicate it, it is counted in the field `replication`.
func (h *incrementHistory) finish(value, atLostMaster int64) increments {
	h.observe(value)
	counts := h.counts
	for _, r := range h.rollbacks {
		if r.value <= atLostMaster {
			counts.replication += r.lost
		} else {
			counts.lost += r.lost
		}
	}
	return counts
}
