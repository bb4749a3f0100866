//go:build integration

package difftest

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// matchMode determines which parts of two replies must be equal.
type matchMode int

const (
	exact     matchMode = iota // the whole replies must be equal
	sorted                     // all elements must be equal, but their order may differ
	pairs                      // all pairs of elements, but in any order
	scan                       // the cursor and all elements; the elements may be in any order
	scanPairs                  // a cursor, and pairs in any order
	kindOnly                   // the type, and the number of elements; the content is random
	seconds                    // an integer; small differences are allowed, because the test may be delayed
	millis
	nodesText // CLUSTER NODES without times, in any order
	infoText  // CLUSTER INFO without message counters
	timeless  // a reply about streams; the delivery times in it are ignored
	timeList  // an array of TTLs or expiry times; the times are ignored, but codes such as -1 (no expiry) must be equal
)

// clockTolerance is the maximum difference, in seconds, between the times that the two sides
// report.
const clockTolerance = 30

// same reports whether two replies to one command match.
func (v matchMode) same(a, b value) bool {
	if tolerance := v.tolerance(); tolerance > 0 && a.kind == resp.Int && b.kind == resp.Int {
		return withinTolerance(a.text, b.text, tolerance)
	}
	return v.reduce(a).String() == v.reduce(b).String()
}

func (v matchMode) tolerance() int64 {
	switch v {
	case seconds:
		return clockTolerance
	case millis:
		return clockTolerance * 1000
	}
	return 0
}

// withinTolerance reports whether two TTLs differ by at most the tolerance. A negative TTL must match exactly, because
// it is a code for "no expiry" or "no such key".
func withinTolerance(a, b string, tolerance int64) bool {
	x, errX := strconv.ParseInt(a, 10, 64)
	y, errY := strconv.ParseInt(b, 10, 64)
	if errX != nil || errY != nil || x < 0 || y < 0 {
		return a == b
	}
	return max(x, y)-min(x, y) <= tolerance
}

// reduce returns the part of a reply that must be equal on both sides. It does not change
// errors and nulls.
func (v matchMode) reduce(reply value) value {
	switch v {
	case sorted:
		reply.elems = sortGroups(reply.elems, 1)
	case pairs:
		reply.elems = sortGroups(reply.elems, 2)
	case scan, scanPairs:
		if len(reply.elems) == 2 {
			elements := map[matchMode]matchMode{scan: sorted, scanPairs: pairs}[v]
			reply.elems = []value{reply.elems[0], elements.reduce(reply.elems[1])}
		}
	case timeless:
		return withoutDeliveryTimes(reply)
	case timeList:
		return withoutPositives(reply)
	case kindOnly:
		return kindAndLength(reply)
	case nodesText:
		reply.text = changeText(reply, withoutTimes)
	case infoText:
		reply.text = changeText(reply, withoutTraffic)
	}
	return reply
}

// changeText applies the function to the text of a reply. In a RESP3 verbatim string, it skips the format prefix, such
// as "txt:".
func changeText(reply value, change func(string) string) string {
	if reply.kind != resp.Verbatim {
		return change(reply.text)
	}
	format, text, _ := strings.Cut(reply.text, ":")
	return format + ":" + change(text)
}

// sortGroups divides the elements into groups of `width` adjacent elements, and sorts the groups. For example, a width
// of 2 keeps each field together with its value.
//
// In RESP3, each pair may already be a nested array. In that case, sortGroups ignores the width and sorts these
// arrays.
func sortGroups(elems []value, width int) []value {
	if len(elems) > 0 && len(elems[0].elems) > 0 {
		width = 1
	}
	if len(elems)%width != 0 {
		return elems
	}
	groups := slices.Collect(slices.Chunk(elems, width))
	text := func(group []value) string { return value{kind: resp.Array, elems: group}.String() }
	slices.SortFunc(groups, func(a, b []value) int { return cmp.Compare(text(a), text(b)) })
	return slices.Concat(groups...)
}

func kindAndLength(v value) value {
	if v.kind == resp.Error {
		return v
	}
	return value{kind: v.kind, null: v.null, elems: make([]value, len(v.elems))}
}

var (
	busPort = regexp.MustCompile(`@\d+`)

	// line of CLUSTER NODES: <id> <addr> <flags> <master> <ping> <pong> <epoch> <link> ...
	nodeTimes = regexp.MustCompile(`^(\S+ \S+ \S+ \S+) \d+ \d+ \d+ \S+`)
)

// withoutTimes returns the sorted lines of CLUSTER NODES without times, link states and epochs.
//
// The epochs are removed because the test cannot predict when a node learns the epochs of other nodes. The node's own
// epoch is still compared, in the replies to BUMPEPOCH.
func withoutTimes(text string) string {
	lines := slices.Collect(strings.Lines(text))
	for i, line := range lines {
		lines[i] = nodeTimes.ReplaceAllString(busPort.ReplaceAllString(line, "@bus"), "$1")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// infoFields are the fields of CLUSTER INFO that describe the state of the cluster.
var infoFields = []string{
	"cluster_state", "cluster_slots_assigned", "cluster_slots_ok", "cluster_slots_pfail",
	"cluster_slots_fail", "cluster_known_nodes", "cluster_size",
}

func withoutTraffic(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		name, _, _ := strings.Cut(line, ":")
		if slices.Contains(infoFields, name) {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

func withoutDeliveryTimes(v value) value {
	v.elems = slices.Clone(v.elems)
	n := len(v.elems)
	isPendingEntry := (n == 3 || n == 4) && v.elems[n-1].kind == resp.Int
	for i, e := range v.elems {
		v.elems[i] = withoutDeliveryTimes(e)
		isTime := isPendingEntry && i == n-2 || i > 0 && slices.Contains([]string{"idle", "inactive", "seen-time", "active-time"}, v.elems[i-1].text)
		if isTime && e.kind == resp.Int && e.text != "-1" {
			v.elems[i].text = "<time>"
		}
	}
	return v
}

func withoutPositives(v value) value {
	v.elems = slices.Clone(v.elems)
	for i, e := range v.elems {
		if e.kind == resp.Int && e.text[0] != '-' {
			v.elems[i].text = "<time>"
		}
	}
	return v
}
