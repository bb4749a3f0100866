package batch

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// HMGetAs reads one hash for each key into a struct of type V. An empty list gives [ErrNoKeys] and a nil result. It asks
// for the fields that V names in tags such as `redis:"price"`, and converts them as go-redis's Scan does. A field that
// the hash lacks keeps its zero value.
//
// A key counts as missing if it has none of the fields. A key fails if it is not a hash, or if one of its fields cannot
// be converted. See [MGet] for the result and the errors.
//
// Each key is read by its own HMGET, so the call is not atomic even within one slot, and the strategy Native is an
// error. Like other pipelines, the call does not use the client-side cache.
func HMGetAs[V any](ctx context.Context, x Executor, keys []string, opts ...Option) (*TypedValues[V], error) {
	all := &resultsOf("hmget", keys).Outcomes
	if newOptions(opts).strategy == Native {
		return nil, badArguments("hmget", errors.New("the native strategy cannot read several hashes: use TxPipelined for a transaction"))
	}
	o, err := all.checkCall(ctx, x, opts)
	if err != nil {
		return nil, err
	}
	fields, err := hashFields(reflect.TypeFor[V]())
	if err != nil {
		return nil, badArguments("hmget", err)
	}
	v := newTypedValues[V](all)
	// The mark is for a client with hooks, where a pipeline of one command would use the cache.
	return v, all.run(redis.WithoutCache(ctx), x, o, &hashReads[V]{values: v, fields: fields})
}

// hashFields returns the names in the redis tags of a struct, as arguments of a command.
func hashFields(t reflect.Type) (names []any, err error) {
	if t.Kind() != reflect.Struct {
		return nil, fmt.Errorf("bad type %v: want a struct", t)
	}
	for field := range t.Fields() {
		tag := field.Tag.Get("redis")
		if name, _, _ := strings.Cut(tag, ","); name != "" && tag != "-" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("bad type %v: want at least one field with a tag such as `redis:\"name\"`", t)
	}
	return names, nil
}

// hashReads implements HMGetAs.
type hashReads[V any] struct {
	defaults
	values *TypedValues[V]
	fields []any
}

var hashReadFlags = flagsOf("hmget")

func (r *hashReads[V]) slot(i int) uint16      { return hashtag.Slot(r.values.Key(i)) }
func (r *hashReads[V]) size(i int) int         { return len(r.values.Key(i)) }
func (r *hashReads[V]) atomic() bool           { return false }
func (r *hashReads[V]) onePerKey() bool        { return true }
func (r *hashReads[V]) repeatable(int) bool    { return true }
func (r *hashReads[V]) flags() routing.OpFlags { return hashReadFlags }

func (r *hashReads[V]) fillOp(op *routing.Op, keys []int) {
	op.Cmd = redis.NewSliceCmd(context.Background(), slices.Concat([]any{"hmget", r.values.Key(keys[0])}, r.fields)...)
}

func (r *hashReads[V]) store(op *routing.Op, keys []int) {
	cmd := op.Cmd.(*redis.SliceCmd)
	switch {
	case op.Err != nil:
		r.values.fail(keys, op.Err, op.Outcome)
	case slices.ContainsFunc(cmd.Val(), func(field any) bool { return field != nil }):
		r.values.decoded(keys[0], cmd.Scan(&r.values.vals[keys[0]]))
	}
}
