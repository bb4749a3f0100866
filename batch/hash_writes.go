package batch

import (
	"context"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
	"github.com/slotmesh/slotmesh/internal/shared/random"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

// HSetAs writes each item as a hash that [HMGetAs] reads, atomically with its time to live. As with HSET, fields that V
// does not name stay. A field is deleted if it is nil, or if it is zero or empty and has the option omitempty. A key of
// another type fails, and is left unchanged. If a key is given several times, its last value wins, with its last time
// to live that is not 0.
//
// V may have up to 3,000 fields. A field is a string, a []byte, a number or a bool, or it has MarshalText or
// MarshalBinary with its inverse, or it points to one of these. Any other type is a bad argument. A value that
// cannot be encoded fails only its key, as NotExecuted.
//
// A hash that needs more than HSET is written by a script, so the ACL user needs +evalsha +eval +hset +hdel +hlen
// +pexpire. If one that the hash needs is refused, nothing of it is written. On Redis 6.2, the script tests
// these permissions with invalid commands, which count in INFO errorstats.
func HSetAs[V any](ctx context.Context, x Executor, items []Item[V], opts ...Option) (*Results, error) {
	keys := make([]string, len(items))
	r := resultsOf("hset", keys)
	set, err := r.checkSeveral(ctx, x, opts)
	if err != nil {
		return nil, err
	}
	layout := layoutOf(reflect.TypeFor[V]())
	if layout.unwritable != nil {
		return nil, badArguments("hset", layout.unwritable)
	}
	n := len(items) * len(layout.fields)
	w := &hashWrites{results: r, fields: layout.fields, ttls: make([]time.Duration, len(items)), texts: make([]string, 0, n), present: make([]bool, 0, n)}
	w.refusals = make(map[int]error)
	var value V // a copy, because a marshaler with a pointer receiver could change the caller's item
	record := reflect.ValueOf(&value).Elem()
	for i := range items {
		keys[i], value, w.ttls[i] = items[i].Key, items[i].Value, items[i].TTL
		if err := checkTTL(items[i].TTL, i); err != nil {
			return nil, badArguments("hset", err)
		}
		if err := w.add(record); err != nil {
			w.refusals[i] = badArguments("hset", fmt.Errorf("encode item %d: %w", i, err))
		}
	}
	return r, r.run(ctx, x, set, w)
}

// hashWrites implements HSetAs.
type hashWrites struct {
	defaults
	results  *Results
	fields   []hashField
	ttls     []time.Duration
	refusals map[int]error // of the items that could not be encoded

	// These have one element for each field of each item. A field that is not present is deleted.
	texts   []string
	present []bool
}

func (w *hashWrites) add(record reflect.Value) (refusal error) {
	for f := range w.fields {
		text, ok, err := w.fields[f].text(record)
		if err != nil && refusal == nil {
			refusal = fmt.Errorf("field %q: %w", w.fields[f].name, err)
		}
		w.texts, w.present = append(w.texts, text), append(w.present, ok)
	}
	return refusal
}

func (w *hashWrites) slot(i int) uint16 { return hashtag.Slot(w.results.Key(i)) }
func (w *hashWrites) atomic() bool      { return false }
func (w *hashWrites) onePerKey() bool   { return true }
func (w *hashWrites) withoutOp() bool   { return true }

func (w *hashWrites) size(i int) int {
	const framing = 16 // of a name and a value
	n := len(w.results.Key(i))
	for f, text := range w.texts[i*len(w.fields):][:len(w.fields)] {
		n += len(w.fields[f].name) + len(text) + framing
	}
	return n
}

// prune keeps the last item of each key, which sets or deletes all fields. Without a time to live, it keeps that of an earlier item.
func (w *hashWrites) prune(parts []Part) {
	w.results.refuse(parts, func(i int) error { return w.refusals[i] })
	w.results.keepLastWrites(parts)
	for last, earlier := range w.results.overwritten {
		for n := len(earlier) - 1; n >= 0 && w.ttls[last] == 0; n-- {
			w.ttls[last] = w.ttls[earlier[n]]
		}
	}
}

// request passes the number of arguments for item i to `begin`, and then each of them to `add`. `script` is the command and the first
// argument that call scripts.WriteHash.
func (w *hashWrites) request(i int, script [2]string, begin func(args int), add func(string)) {
	texts, present := w.texts[i*len(w.fields):][:len(w.fields)], w.present[i*len(w.fields):][:len(w.fields)]
	deleted := 0
	for _, ok := range present {
		if !ok {
			deleted++
		}
	}
	fieldArgs, key := 2*len(w.fields)-deleted, w.results.Key(i)
	ms := random.ShortenTTL(w.ttls[i], w.results.opts.jitter).Milliseconds()
	head := []string{"hset", key}
	switch {
	case ms == 0 && deleted == 0:
	case ms == 0 && deleted == len(w.fields):
		head[0] = "hdel"
	default:
		head = []string{script[0], script[1], "1", key, strconv.FormatInt(ms, 10), strconv.Itoa(deleted)}
	}
	begin(len(head) + fieldArgs)
	for _, arg := range head {
		add(arg)
	}
	for f := 0; f < len(present) && deleted > 0; f++ {
		if !present[f] {
			add(w.fields[f].name)
		}
	}
	for f, ok := range present {
		if ok {
			add(w.fields[f].name)
			add(texts[f])
		}
	}
}

// encode calls the script by its digest. If the node lacks it, the router sends the Op, which has its source.
func (w *hashWrites) encode(dst []byte, keys []int) ([]byte, error) {
	w.request(keys[0], [2]string{"evalsha", scripts.WriteHash.SHA.(string)},
		func(args int) { dst = resp.AppendArray(dst, args) }, func(arg string) { dst = resp.AppendBulk(dst, arg) })
	return dst, nil
}

func (w *hashWrites) decode(_ []int, raw []byte, _ bool) bool {
	if resp.Kind(raw[0]) != resp.Int {
		return false
	}
	w.results.count.Add(1)
	return true
}

func (w *hashWrites) fillOp(op *dispatch.Op, keys []int) {
	var args []any
	w.request(keys[0], [2]string{"eval", scripts.WriteHash.Source.(string)},
		func(n int) { args = make([]any, 0, n) }, func(arg string) { args = append(args, arg) })
	if args[0] != "eval" {
		op.Cmd = redis.NewIntCmd(context.Background(), args...)
		return
	}
	args[2] = 1 // hooks expect the types that go-redis's Eval gives
	op.Cmd = redis.NewCmd(context.Background(), args...)
}

func (w *hashWrites) store(op *dispatch.Op, keys []int) {
	w.results.store(keys, op.Err, routing.OutcomeOf(op.Err))
}
