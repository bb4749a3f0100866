package lua

import (
	"errors"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

func (s *State) openBase() {
	nextPair, nextElement := s.NewFunction(baseNext), s.NewFunction(ipairsNext)
	s.Globals = s.NewLibrary(map[string]Native{
		"assert":         baseAssert,
		"collectgarbage": collectGarbage,
		"error":          baseError,
		"gcinfo":         func(c Call) []Value { return Values(float64(c.budget.allocated >> 10)) },
		"getmetatable":   getMetatable,
		"ipairs":         func(c Call) []Value { return Values(nextElement, c.table(1), 0.0) },
		"load":           loadPieces,
		"loadstring":     func(c Call) []Value { return c.load(c.Text(1), c.textOr(2, c.Text(1))) },
		"next":           baseNext,
		"pairs":          func(c Call) []Value { return Values(nextPair, c.table(1), nil) },
		"pcall":          basePcall,
		"rawequal":       func(c Call) []Value { return Values(c.rawEqual(c.Any(1), c.Any(2))) },
		"rawget":         func(c Call) []Value { return Values(c.table(1).Get(c.Any(2))) },
		"rawset":         func(c Call) []Value { c.table(1).Set(c.Any(2), c.Any(3)); return c.Args[:1] },
		"select":         baseSelect,
		"setmetatable":   setMetatable,
		"tonumber":       baseToNumber,
		"tostring":       baseToString,
		"type":           func(c Call) []Value { return Values(TypeName(c.Any(1))) },
		"unpack":         baseUnpack,
		"xpcall":         baseXpcall,
	})
	s.Globals.Set("_G", s.Globals)
	s.Globals.Set("_VERSION", "Lua 5.1")
}

func baseAssert(c Call) []Value {
	if !IsTrue(c.Any(1)) {
		c.Fail("%s", c.textOr(2, "assertion failed!"))
	}
	return c.Args
}

// collectGarbage implements Lua's collectgarbage. It does not affect Go's garbage collector, which the whole
// process shares.
func collectGarbage(c Call) []Value {
	switch option := c.textOr(1, "collect"); option {
	case "count":
		return Values(float64(c.budget.allocated) / 1024)
	case "step":
		return Values(true)
	case "collect", "stop", "restart", "setpause", "setstepmul":
	default:
		c.Require(false, 1, "invalid option '"+option+"'")
	}
	return Values(0.0)
}

func baseError(c Call) []Value {
	level := c.IntOr(2, 1)
	if text, ok := ToString(c.Arg(1)); ok && level > 0 {
		c.failAt(level, text)
	}
	c.Raise(c.Arg(1))
	return nil
}

// basePcall implements pcall as Redis does. If the error is a table, pcall returns the text in the table's "err"
// field instead of the table.
func basePcall(c Call) (results []Value) {
	callee := c.Any(1)
	err := c.Protect(func() { results = c.Call(callee, c.Args[1:]...) })
	if err == nil {
		return append(Values(true), results...)
	}
	if t, ok := err.Value.(*Table); ok {
		text := c.Index(t, "err")
		if _, ok := ToString(text); ok {
			return Values(false, text)
		}
	}
	return Values(false, err.Value)
}

func baseXpcall(c Call) (results []Value) {
	handler := c.Any(2)
	err := c.Protect(func() { results = c.Call(c.Arg(1)) })
	if err == nil {
		return append(Values(true), results...)
	}
	if c.Protect(func() { results = c.Call(handler, err.Value) }) != nil {
		return Values(false, "error in error handling")
	}
	return Values(false, First(results))
}

func getMetatable(c Call) []Value {
	meta := c.metatable(c.Any(1))
	if meta == nil {
		return Values(nil)
	}
	if shown := meta.Get("__metatable"); shown != nil {
		return Values(shown)
	}
	return Values(meta)
}

func setMetatable(c Call) []Value {
	t := c.table(1)
	meta, ok := c.Arg(2).(*Table)
	c.Require(ok || (len(c.Args) > 1 && c.Arg(2) == nil), 2, "nil or table expected")
	if c.metamethod(t, "__metatable") != nil {
		c.Fail("cannot change a protected metatable")
	}
	t.requireWritable()
	t.Meta = meta
	return Values(t)
}

func baseNext(c Call) []Value {
	t := c.table(1)
	if key, value, _ := t.scan(t.positionAfter(c.Arg(2))); key != nil {
		return Values(key, value)
	}
	return Values(nil)
}

func ipairsNext(c Call) []Value {
	i := c.Int(2) + 1
	if v := c.table(1).At(i); v != nil {
		return Values(float64(i), v)
	}
	return nil
}

func loadPieces(c Call) []Value {
	reader, name := c.function(1), c.textOr(2, "=(load)")
	var source []byte
	err := c.Protect(func() {
		for v := First(c.Call(reader)); v != nil && v != ""; v = First(c.Call(reader)) {
			piece, ok := ToString(v)
			if !ok {
				c.Fail("reader function must return a string")
			}
			source = c.Append(source, piece)
		}
	})
	if err != nil {
		return Values(nil, err.Value)
	}
	return c.load(string(source), name)
}

func (c Call) load(source, name string) []Value {
	c.Allocate(8<<10 + min(len(source), maxSource)*objectSize) // estimated memory for the parser's buffers and the syntax tree
	code, err := Compile(name, source)
	if err != nil {
		return Values(nil, err.Error())
	}
	return Values(c.Load(code))
}

func baseSelect(c Call) []Value {
	if text, _ := c.Arg(1).(string); strings.HasPrefix(text, "#") {
		return Values(float64(len(c.Args) - 1))
	}
	i := min(c.Int(1), len(c.Args))
	if i < 0 {
		i += len(c.Args)
	}
	c.Require(i >= 1, 1, "index out of range")
	return c.Args[i:]
}

func baseToNumber(c Call) []Value {
	base := c.IntOr(2, 10)
	if base == 10 {
		if f, ok := c.ToNumber(c.Any(1)); ok {
			return Values(f)
		}
		return Values(nil)
	}
	c.Step(len(c.Text(1)))
	c.Require(base >= 2 && base <= 36, 2, "base out of range")
	digits, negative := strings.CutPrefix(strings.Trim(cstring.Of(c.Text(1)), spaces), "-")
	if !negative {
		digits = strings.TrimPrefix(digits, "+")
	}
	if base == 16 {
		digits = strings.TrimPrefix(strings.ToLower(digits), "0x")
	}
	n, err := strconv.ParseUint(digits, base, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		return Values(nil)
	}
	if negative && err == nil {
		n = -n // like C's strtoul, accept a minus sign and negate the unsigned value
	}
	return Values(float64(n))
}

func baseToString(c Call) []Value {
	if handler := c.metamethod(c.Any(1), "__tostring"); handler != nil {
		return Values(First(c.Call(handler, c.Arg(1))))
	}
	return Values(Describe(c.Arg(1)))
}

func baseUnpack(c Call) (values []Value) {
	t := c.table(1)
	first, last := c.IntOr(2, 1), c.IntOr(3, t.Len())
	if last >= first+MaxResults-len(c.Args) {
		c.Fail("too many results to unpack")
	}
	for i := first; i <= last; i++ {
		values = append(values, t.At(i))
	}
	c.Step(len(values))
	return values
}
