// Package lua runs Lua 5.1 code with resource limits. A script cannot terminate the process, and the caller can
// always interrupt it.
//
// gopher-lua parses the source. This package turns the syntax tree into Go closures and runs them. It does not use
// gopher-lua's virtual machine, in which a single instruction can allocate gigabytes. That machine also differs
// from the Lua in Redis in its number formatting, table order and error messages.
//
// A Lua error is a Go panic. So use a [State] and its tables only inside [State.Run].
package lua

import "fmt"

// A Value is nil, a bool, a float64, a string, a *Table, a *Function, a coroutine or Null.
type Value = any

// Null is the only userdata value. It is known to scripts as cjson.null.
type Null struct{}

// A Native is a function that is written in Go. It returns its results.
type Native func(c Call) []Value

// A Function is a function value.
type Function struct {
	object
	native   Native // nil for a Lua function
	code     *Code
	upvalues []*Value
	globals  *Table
}

// An object is embedded in tables, functions and coroutines to give each an ID. Where Lua would use a memory address,
// this package uses the ID, so that a script behaves the same in every run.
type object struct{ id uint32 }

func (o object) address() uint32 { return o.id }

type addressed interface{ address() uint32 }

// Values returns its arguments, for use as the results of a Native.
func Values(values ...Value) []Value { return values }

// First returns the first value, or nil if there is none.
func First(values []Value) Value { return at(values, 0) }

func at(values []Value, i int) Value {
	if i < len(values) {
		return values[i]
	}
	return nil
}

// IsTrue reports whether v is neither nil nor false.
func IsTrue(v Value) bool {
	b, isBool := v.(bool)
	return b || (!isBool && v != nil)
}

// TypeName returns the result of the Lua function `type`.
func TypeName(v Value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *Table:
		return "table"
	case *Function:
		return "function"
	case *coroutine:
		return "thread"
	}
	return "userdata"
}

// ToString converts a string or a number to a string.
func ToString(v Value) (text string, ok bool) {
	if f, ok := v.(float64); ok {
		return FormatNumber(f, 14), true
	}
	text, ok = v.(string)
	return text, ok
}

// Describe returns the text of any value, as `tostring` does without a metamethod.
func Describe(v Value) string {
	switch v := v.(type) {
	case nil:
		return "nil"
	case bool:
		return fmt.Sprint(v)
	case Null:
		return "userdata: (nil)"
	case addressed:
		return fmt.Sprintf("%s: 0x%012x", TypeName(v), v.address())
	}
	text, _ := ToString(v)
	return text
}
