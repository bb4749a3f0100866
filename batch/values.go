package batch

import (
	"context"
	"iter"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

// Values holds the results of [MGet] or [JSONMGet].
//
// Small values can share memory, so one that you keep can hold up to 4 KiB. The positions of a repeated key can share
// their value. The values of all other reads share nothing.
type Values struct {
	Outcomes
	keys       []string
	vals       []string
	present    []bool // whether a key has a value; not a bit set, because the rounds for several nodes write at once
	presentBuf [64]bool
}

func newValues(op string, keys []string) *Values {
	v := &Values{keys: keys, vals: make([]string, len(keys))}
	v.present = v.presentBuf[:]
	if len(keys) > len(v.presentBuf) {
		v.present = make([]bool, len(keys))
	}
	v.Outcomes = Outcomes{op: op, n: len(keys), key: v.at}
	return v
}

func (v *Values) at(i int) *string { return &v.keys[i] }

// set stores the value at position i.
func (v *Values) set(i int, val string) {
	v.vals[i] = val
	v.present[i] = true
}

// clear removes the values of the keys at the given positions.
func (v *Values) clear(keys []int) {
	for _, i := range keys {
		v.vals[i] = ""
		v.present[i] = false
	}
}

// has returns true if the key at position i has a value.
func (v *Values) has(i int) bool { return v.present[i] }

// Value is the result for one key. If Err is not nil, the key failed. Otherwise the field OK tells whether the key has
// a value.
type Value struct {
	Data string
	OK   bool
	Err  error
}

// At returns the value of the key at position i. The bool is false if the key is missing or could not be read. To
// tell these cases apart, call Err(i): it is nil for a missing key.
func (v *Values) At(i int) (string, bool) {
	if v == nil {
		return "", false
	}
	return v.vals[i], v.has(i)
}

// All returns an iterator over the keys of the call and their results.
func (v *Values) All() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for i := range v.Len() {
			if !yield(v.keys[i], Value{Data: v.vals[i], OK: v.has(i), Err: v.failed[i].err}) {
				return
			}
		}
	}
}

// Map returns the values by key, without missing and failed keys.
func (v *Values) Map() map[string]string {
	m := make(map[string]string, v.Len())
	for i := range v.Len() {
		if v.has(i) {
			m[v.keys[i]] = v.vals[i]
		}
	}
	return m
}

// Results holds the results of a call that reads no values.
type Results struct {
	Outcomes
	count atomic.Int64 // the rounds for several nodes add to it at once
}

func newResults(op string, n int, key func(i int) *string) *Results {
	return &Results{op: op, n: n, key: key}
}

func resultsOf(op string, keys []string) *Results {
	return newResults(op, len(keys), func(i int) *string { return &keys[i] })
}

// call checks the arguments and runs cmd for all keys.
func (r *Results) call(ctx context.Context, x Executor, opts []Option, cmd operation) (*Results, error) {
	o, err := r.checkCall(ctx, x, opts)
	if err != nil {
		return nil, err
	}
	return r, r.run(ctx, x, o, cmd)
}

// Count returns a number that depends on the call:
//
//   - Del, Unlink: keys that existed, each once
//   - Exists, Touch: keys that exist, each as often as it was given
//   - MSet, MSetEx, MSetAs, HSetAs: keys that were set, each once
//   - JSONMSet: documents that were set
//   - Do, Transactions: commands or transactions without an error, where redis.Nil is no error
func (r *Results) Count() int64 {
	if r == nil {
		return 0
	}
	return r.count.Load()
}

// store records the outcome of a command whose reply is only a status, such as OK. The outcome applies to all given
// keys.
func (r *Results) store(keys []int, err error, outcome routing.Outcome) {
	if err != nil {
		r.fail(keys, err, outcome)
		return
	}
	r.count.Add(int64(len(keys)))
}

// decodeStatus handles the reply to a command that writes the given keys: it counts the keys as written. It returns
// false if the reply is not a status reply, such as OK.
func (r *Results) decodeStatus(keys []int, raw []byte) bool {
	if string(raw) != resp.OK && resp.ReadValue(raw).Kind != resp.Simple {
		return false
	}
	r.count.Add(int64(len(keys)))
	return true
}
