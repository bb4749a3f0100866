package lua

import (
	"cmp"
	"fmt"
)

// A Call is one call from Lua to a Go function (a Native). The Go function must not change Args.
//
// In the methods of Call, the first argument has the number 1. If an argument has the wrong type, the methods raise
// the same error as Lua.
type Call struct {
	*State
	Args []Value
}

// Fail raises a Lua error. The message starts with the source position of the Lua code that made the call.
func (c Call) Fail(format string, args ...any) { c.failAt(1, fmt.Sprintf(format, args...)) }

// Require raises a Lua error about argument i if ok is false.
func (c Call) Require(ok bool, i int, problem string) {
	if ok {
		return
	}
	called := c.frameAt(0).name
	if called.kind == "method" {
		i--
		if i == 0 {
			c.Fail("calling '%s' on bad self (%s)", called.name, problem)
		}
	}
	c.Fail("bad argument #%d to '%s' (%s)", i, cmp.Or(called.name, "?"), problem)
}

func (c Call) requireType(ok bool, i int, want string) {
	if ok {
		return
	}
	got := "no value"
	if i <= len(c.Args) {
		got = TypeName(c.Arg(i))
	}
	c.Require(false, i, want+" expected, got "+got)
}

// Arg returns argument i, or nil if it is missing.
func (c Call) Arg(i int) Value { return at(c.Args, i-1) }

// Any returns argument i, whatever its type. It raises an error if the argument is missing.
func (c Call) Any(i int) Value {
	c.Require(i <= len(c.Args), i, "value expected")
	return c.Arg(i)
}

// Number returns argument i as a number.
func (c Call) Number(i int) float64 {
	f, ok := c.ToNumber(c.Arg(i))
	c.requireType(ok, i, "number")
	return f
}

// Int returns argument i as an integer, clamped to ±2^30 so that index calculations cannot overflow. Clamping does not
// change a valid index, because no string or table can be that long.
func (c Call) Int(i int) int { return int(max(-1<<30, min(Truncate(c.Number(i)), 1<<30))) }

// IntOr is like Int, but returns the given default if argument i is nil.
func (c Call) IntOr(i, missing int) int {
	if c.Arg(i) == nil {
		return missing
	}
	return c.Int(i)
}

// Text returns argument i as a string.
func (c Call) Text(i int) string {
	text, ok := ToString(c.Arg(i))
	c.requireType(ok, i, "string")
	return text
}

func (c Call) textOr(i int, missing string) string {
	if c.Arg(i) == nil {
		return missing
	}
	return c.Text(i)
}

func (c Call) table(i int) *Table {
	t, ok := c.Arg(i).(*Table)
	c.requireType(ok, i, "table")
	return t
}

func (c Call) function(i int) *Function {
	f, ok := c.Arg(i).(*Function)
	c.requireType(ok, i, "function")
	return f
}
