package routing

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// recordingTrace returns a Trace that records every hook call in *calls. Each entry holds the given name and the name
// of the hook. SlowAfter is one nanosecond.
func recordingTrace(name string, calls *[]string) *Trace {
	tr := &Trace{SlowAfter: 1}
	v := reflect.ValueOf(tr).Elem()
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Func {
			field := v.Type().Field(i).Name
			f.Set(reflect.MakeFunc(f.Type(), func(args []reflect.Value) []reflect.Value {
				*calls = append(*calls, fmt.Sprintf("%s %s", name, field))
				return nil
			}))
		}
	}
	return tr
}

// callAll calls all hooks of tr that are set, in the order of the fields.
func callAll(tr *Trace) {
	v := reflect.ValueOf(tr).Elem()
	for _, f := range v.Fields() {
		if f.Kind() != reflect.Func || f.IsNil() {
			continue
		}
		arg := reflect.New(f.Type().In(0)).Elem()
		if _, ok := arg.Interface().(Slow); ok {
			arg.Set(reflect.ValueOf(Slow{Took: time.Hour}))
		}
		f.Call([]reflect.Value{arg})
	}
}

// a.With(b) calls each hook of a first, and then the same hook of b.
func TestWithCallsTheHooksOfBoth(t *testing.T) {
	var calls []string
	joined := recordingTrace("a", &calls).With(recordingTrace("b", &calls))
	callAll(joined)
	var want []string
	for f := range reflect.TypeFor[Trace]().Fields() {
		if f.Type.Kind() == reflect.Func {
			want = append(want, "a "+f.Name, "b "+f.Name)
		}
	}
	require.Equal(t, want, calls)
}

// If a hook is nil in both Traces, it stays nil in the combined Trace, so that it costs nothing.
func TestWithAcceptsNilAndMissingHooks(t *testing.T) {
	var nothing *Trace
	var calls []string
	for _, joined := range []*Trace{
		nothing.With(recordingTrace("a", &calls)), recordingTrace("a", &calls).With(nil),
		recordingTrace("a", &calls).With(&Trace{}), (&Trace{}).With(recordingTrace("a", &calls)),
	} {
		calls = nil
		callAll(joined)
		require.Len(t, calls, reflect.TypeFor[Trace]().NumField()-2, "each hook is called once")
	}
	require.Equal(t, &Trace{}, nothing.With(nil))
	require.Equal(t, &Trace{}, (&Trace{SlowAfter: 5}).With(&Trace{SlowAfter: 3}))
	require.False(t, (&Trace{}).With(&Trace{SlowAfter: 1}).times())
}

func TestWithKeepsBothSlowAfter(t *testing.T) {
	slow := func(after time.Duration, calls *int) *Trace {
		return &Trace{SlowAfter: after, Slow: func(Slow) { *calls++ }}
	}
	var afterMilli, afterSecond, afterDefault int
	joined := slow(time.Millisecond, &afterMilli).With(slow(time.Second, &afterSecond)).With(slow(0, &afterDefault))
	require.Equal(t, time.Millisecond, joined.SlowAfter)
	for _, took := range []time.Duration{time.Microsecond, time.Millisecond, defaultSlowAfter, time.Second} {
		joined.Slow(Slow{Took: took})
	}
	require.Equal(t, []int{3, 1, 2}, []int{afterMilli, afterSecond, afterDefault})
}
