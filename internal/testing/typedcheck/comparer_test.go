//go:build integration

package typedcheck

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A variant selects the data that an example runs on: data of the right type, no data, or data of the wrong type.
type variant string

const (
	matchingData variant = "matching data"
	noData       variant = "no data"
	wrongType    variant = "data of another type"
)

// variantsOf returns the kinds of data on which the example must be run.
func variantsOf(f family, e example) []variant {
	variants := []variant{matchingData}
	if e.data != "" && !blockingMethods[e.method] {
		variants = append(variants, noData) // blocking methods would block without data, so a separate test covers that case
	}
	if f.wrong != "" {
		variants = append(variants, wrongType)
	}
	return variants
}

// sendMode determines how a command is sent.
type sendMode string

const (
	alone     sendMode = "alone"
	pipelined sendMode = "in a pipeline"
	inTx      sendMode = "in a transaction"
)

var sendModes = []sendMode{alone, pipelined, inTx}

// testCase is an example with one variant of its data and one send mode.
type testCase struct {
	family  family
	example example
	variant variant
	mode    sendMode
	keys    keyPrefix
}

func (r testCase) String() string {
	var args []string
	for _, arg := range r.example.args {
		v := reflect.ValueOf(arg)
		if v.Kind() == reflect.Pointer {
			v = reflect.Indirect(v)
		}
		args = append(args, fmt.Sprintf("%.100s", fmt.Sprintf("%+v", v)))
	}
	return fmt.Sprintf("%s(%s) on %s, %s, data %.200q", r.example.method, strings.Join(args, ", "), r.variant, r.mode, r.example.data)
}

// client is the common interface of the two clients under comparison.
type client interface {
	commander
	Pipelined(ctx context.Context, fn func(redis.Pipeliner) error) ([]redis.Cmder, error)
	TxPipelined(ctx context.Context, fn func(redis.Pipeliner) error) ([]redis.Cmder, error)
}

// commander contains the methods that both a client and a pipeline have.
type commander interface {
	redis.Cmdable
	Do(ctx context.Context, args ...any) *redis.Cmd
}

// comparer compares two clients of the same cluster.
type comparer struct {
	goRedis  redis.UniversalClient
	slotmesh redis.UniversalClient
	setup    redis.UniversalClient    // client that creates the data of the test cases
	noSlots  bool                     // the server has no cluster mode
	skips    func(method string) bool // if set, selects the examples that another comparer runs
}

// compare runs the test case r with both clients and compares the outcomes. It returns the
// outcomes of go-redis.
func (d comparer) compare(t *testing.T, r testCase) (want []outcome) {
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("%s: panic: %v\n%s", r, p, debug.Stack())
		}
	}()
	want = d.results(t, d.goRedisFor(t, r), r)
	got := d.results(t, d.slotmesh, r)
	if len(want) != len(got) {
		t.Errorf("%s:\nwant %v\ngot  %v", r, want, got)
		return want
	}
	for i := range want {
		if want[i].same(got[i]) || d.isAccepted(i, want, got) {
			continue
		}
		t.Errorf("%s: %s\nwant %v\ngot  %v", r, parts[i], want[i], got[i])
	}
	return want
}

// parts names the outcomes that comparer.results returns: parts[i] is the name of outcome i.
var parts = []string{ofCommand: "the command", ofPipeline: "the pipeline", before: "the command before", after: "the command after"}

const (
	ofCommand = iota
	ofPipeline
	before
	after
)

// goRedisFor returns the go-redis client to compare with. For DEBUG OBJECT it returns a single-node client, because
// ClusterClient routes that command by the wrong argument.
func (d comparer) goRedisFor(t *testing.T, r testCase) client {
	if r.example.method != "DebugObject" || d.noSlots {
		return d.goRedis
	}
	around, _ := r.keys.key("@around")
	node, err := d.goRedis.(*redis.ClusterClient).MasterForKey(t.Context(), around)
	require.NoError(t, err)
	return node
}

// results sets up the data of a test case, runs its command, and returns the command's outcome.
//
// In a pipeline or a transaction, the command is sent between two other commands. There are then four outcomes: those
// of the command, the whole pipeline, the preceding command and the following command.
func (d comparer) results(t *testing.T, client client, r testCase) []outcome {
	args, keys := r.keys.resolve(r.example.args)
	d.prepareData(t, r, keys)
	if r.mode == alone {
		return []outcome{outcomeOf(r.example, call(t, client, r.example.method, args))}
	}
	around, _ := r.keys.key("@around")
	var first, cmd, last redis.Cmder
	send := client.Pipelined
	if r.mode == inTx {
		send = client.TxPipelined
	}
	_, err := send(t.Context(), func(p redis.Pipeliner) error {
		first = p.Incr(t.Context(), around)
		cmd = call(t, p, r.example.method, args)
		last = p.LRange(t.Context(), around+"list", 0, -1)
		return nil
	})
	return []outcome{outcomeOf(r.example, cmd), {err: err}, outcomeOf(example{}, first), outcomeOf(example{}, last)}
}

// prepareData deletes old data and creates the data for the test case r.
func (d comparer) prepareData(t *testing.T, r testCase, keys []string) {
	data, more := r.keys.lines("SET @around 7; RPUSH @aroundlist one two; " + r.example.data)
	switch r.variant {
	case noData:
		data = data[:2]
	case wrongType:
		data = data[:2]
		for _, key := range keys {
			data = append(data, []any{r.family.wrong, key, "wrong"})
		}
	}
	keys = append(keys, more...)
	cmds, err := d.setup.Pipelined(t.Context(), func(p redis.Pipeliner) error {
		for _, key := range keys {
			p.Del(t.Context(), key)
		}
		for _, command := range data {
			p.Do(t.Context(), command...)
		}
		return nil
	})
	if err != nil && !errors.Is(err, redis.Nil) {
		for _, cmd := range cmds {
			if err := cmd.Err(); err != nil && err != redis.Nil {
				t.Errorf("creating the data of %s: %v", r, cmd)
			}
		}
	}
}

// call calls the method with the given name.
func call(t *testing.T, client commander, method string, args []any) redis.Cmder {
	m := reflect.ValueOf(client).MethodByName(method)
	in := []reflect.Value{reflect.ValueOf(t.Context())}
	for i, arg := range args {
		in = append(in, convert(arg, parameter(m.Type(), i+1)))
	}
	return m.Call(in)[0].Interface().(redis.Cmder)
}

// parameter returns the type of the i-th argument.
func parameter(f reflect.Type, i int) reflect.Type {
	if f.IsVariadic() && i >= f.NumIn()-1 {
		return f.In(f.NumIn() - 1).Elem()
	}
	return f.In(i)
}

// convert converts an argument to the type that the method expects. This is necessary because number
// constants in the tables have the type int.
func convert(arg any, to reflect.Type) reflect.Value {
	v := reflect.ValueOf(arg)
	switch {
	case !v.IsValid():
		return reflect.Zero(to)
	case v.Type().AssignableTo(to):
		return v
	default:
		return v.Convert(to)
	}
}
