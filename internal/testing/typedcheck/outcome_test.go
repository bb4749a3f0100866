//go:build integration

package typedcheck

import (
	"fmt"
	"reflect"

	"github.com/redis/go-redis/v9"
)

// outcome is everything that a caller receives from one command.
type outcome struct {
	values []any // the values that the command's method Result returns, without the error
	extra  any
	err    error
}

// outcomeOf returns the outcome of cmd, normalized for the comparison.
func outcomeOf(e example, cmd redis.Cmder) outcome {
	var o outcome
	o.values, o.err = result(cmd)
	if e.extra != nil {
		o.extra = e.extra(cmd)
	}
	if e.normalize != nil {
		e.normalize(o.values)
	}
	return o
}

// result calls the method Result of cmd.
func result(cmd redis.Cmder) (values []any, err error) {
	method := reflect.ValueOf(cmd).MethodByName("Result")
	if !method.IsValid() {
		return nil, fmt.Errorf("%T has no Result", cmd)
	}
	out := method.Call(nil)
	err, _ = out[len(out)-1].Interface().(error)
	for _, v := range out[:len(out)-1] {
		values = append(values, v.Interface())
	}
	return values, err
}

// same returns true if a caller sees no difference between the two outcomes.
func (o outcome) same(p outcome) bool {
	return o.sameValues(p) && sameError(o.err, p.err)
}

// sameValues reports whether the values are equal or print the same text. Comparing the text is necessary for
// NaN, which is not equal to itself.
func (o outcome) sameValues(p outcome) bool {
	return reflect.DeepEqual(o.values, p.values) && reflect.DeepEqual(o.extra, p.extra) ||
		o.values != nil && fmt.Sprintf("%#v %#v", o.values, o.extra) == fmt.Sprintf("%#v %#v", p.values, p.extra)
}

func sameError(x, y error) bool {
	if x == nil || y == nil {
		return x == y
	}
	return reflect.TypeOf(x) == reflect.TypeOf(y) && x.Error() == y.Error() && (x == redis.Nil) == (y == redis.Nil)
}

// String returns the outcome as text, truncated if it is long.
func (o outcome) String() string {
	text := fmt.Sprintf("%#v", o.values)
	if o.extra != nil {
		text += fmt.Sprintf(" also %#v", o.extra)
	}
	return fmt.Sprintf("%.400s error %T %.300q", text, o.err, fmt.Sprint(o.err))
}
