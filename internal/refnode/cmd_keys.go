package refnode

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/engine"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/glob"
)

// keyHandlers are the commands that need the names of the keys, but not their values.
var keyHandlers = map[string]handler{
	"dbsize":    func(r *request) { r.int(int64(r.node.keys.count)) },
	"randomkey": (*request).randomKey,
	"scan":      (*request).scan,
	"flushall":  (*request).flush,
	"flushdb":   (*request).flush,
	"move":      func(r *request) { r.fail(r.node.dialect.MoveError) },
}

func (r *request) randomKey() {
	n := r.node.keys.data.Random.IntN(max(r.node.keys.count, 1))
	for _, keys := range &r.node.keys.slots {
		if n >= len(keys) {
			n -= len(keys)
			continue
		}
		r.bulk(slices.Sorted(maps.Keys(keys))[n])
		return
	}
	r.null()
}

// flush runs FLUSHALL and FLUSHDB.
func (r *request) flush() {
	if len(r.args) > 2 || (len(r.args) == 2 && !equalsAny(r.arg(1), "async", "sync")) {
		r.fail("ERR syntax error")
		return
	}
	if r.spec.Name == "flushall" {
		r.node.flushAll()
	} else {
		r.node.tracking.noteFlush()
		r.node.keys.clear()
	}
	r.node.propagate(r.now, r.args)
	r.ok()
}

// A scanFilter has the options of SCAN.
type scanFilter struct {
	match string
	count int
	kind  string
}

// scan runs SCAN. The cursor is the slot at which the next call of SCAN continues. Since a key
// never changes its slot, SCAN finds every key that exists during the whole iteration.
func (r *request) scan() {
	cursor, ok := engine.ParseCursor(r.arg(1))
	if !ok {
		r.fail("ERR invalid cursor")
		return
	}
	f, refusal := r.scanFilter()
	if refusal != "" {
		r.fail(refusal)
		return
	}
	var found []string
	seen, slot := 0, cursor
	for ; slot < hashtag.Slots && seen < f.count; slot++ {
		for key := range r.node.keys.slots[slot] {
			seen++
			if r.shows(f, key) {
				found = append(found, key)
			}
		}
	}
	if slot >= hashtag.Slots {
		slot = 0
	}
	slices.Sort(found) // sort, so that the reply is deterministic
	r.array(2)
	r.bulk(strconv.FormatUint(slot, 10))
	r.array(len(found))
	for _, key := range found {
		r.bulk(key)
	}
}

func (r *request) scanFilter() (f scanFilter, refusal string) {
	f = scanFilter{count: 10, match: "*"}
	for i := 2; i < len(r.args); i += 2 {
		if i+1 == len(r.args) {
			return f, "ERR syntax error"
		}
		switch value := r.arg(i + 1); {
		case equalsAny(r.arg(i), "match"):
			f.match = value
		case equalsAny(r.arg(i), "type"):
			f.kind = value
		case equalsAny(r.arg(i), "count"):
			n, ok := decimal.Parse(value)
			if !ok {
				return f, "ERR value is not an integer or out of range"
			}
			if n < 1 {
				return f, "ERR syntax error"
			}
			f.count = int(min(n, math.MaxInt))
		default:
			return f, "ERR syntax error"
		}
	}
	return f, ""
}

func (r *request) shows(f scanFilter, key string) bool {
	return (f.match == "*" || glob.Match([]byte(f.match), []byte(key))) && (f.kind == "" || equalsAny(r.node.keys.data.Type(key), f.kind))
}
