package lualib

import (
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/refnode/lua"
)

func newStruct(s *lua.State) *lua.Table {
	return s.NewLibrary(map[string]lua.Native{"pack": packStruct, "unpack": unpackStruct, "size": structSize})
}

// A field is one item in the format string of struct.pack or struct.unpack. Sizes and byte order default to those of a
// 64-bit little-endian machine.
type field struct {
	kind            byte
	size, alignment int
	bigEndian       bool
}

var fieldSizes = map[byte]int{'b': 1, 'B': 1, 'h': 2, 'H': 2, 'i': 4, 'I': 4, 'l': 8, 'L': 8, 'T': 8, 'f': 4, 'd': 8, 'x': 1, 'c': 1, 's': 0, '!': 8}

// fields parses the format string in the first argument of the Lua call, and returns the fields that it
// describes.
func fields(c lua.Call) iter.Seq[field] {
	return func(yield func(field) bool) {
		f := field{alignment: 1}
		for format := cstring.Of(c.Text(1)); format != ""; {
			f.kind = format[0]
			f.size, format = cutSize(c, f.kind, format[1:])
			switch _, known := fieldSizes[f.kind]; {
			case f.kind == ' ':
			case f.kind == '<' || f.kind == '>':
				f.bigEndian = f.kind == '>'
			case f.kind == '!':
				f.alignment = f.size
				if f.size == 0 || f.size&(f.size-1) != 0 {
					c.Fail("alignment %d is not a power of 2", f.size)
				}
			case !known:
				c.Require(false, 1, "invalid format option '"+string([]byte{f.kind})+"'")
			case f.kind != 'c' && f.size > 32:
				c.Fail("integral size %d is larger than limit of 32", f.size)
			case !yield(f):
				return
			}
		}
	}
}

func cutSize(c lua.Call, kind byte, format string) (size int, rest string) {
	rest = strings.TrimLeft(format, "0123456789")
	digits := format[:len(format)-len(rest)]
	c.Step(1 + len(digits))
	if digits == "" || strings.IndexByte("iIc!", kind) < 0 {
		return fieldSizes[kind], format
	}
	n, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		c.Fail("integral size overflow")
	}
	return int(n), rest
}

// padding returns the number of bytes to add at offset so that the field is aligned.
func (f field) padding(offset int) int {
	if f.size == 0 || f.kind == 'c' {
		return 0
	}
	unit := min(f.size, f.alignment)
	return (unit - offset&(unit-1)) & (unit - 1)
}

// reorder converts between big-endian and the byte order of the field.
func (f field) reorder(data []byte) string {
	if !f.bigEndian {
		slices.Reverse(data)
	}
	return string(data)
}

func packStruct(c lua.Call) []lua.Value {
	c.Text(1)
	c.Args = append(slices.Clip(c.Args), nil) // as in Redis, the error for a missing argument must say "nil", not "no value"
	var out []byte
	arg := 1
	for f := range fields(c) {
		out = c.Append(out, strings.Repeat("\x00", f.padding(len(out))))
		if f.kind != 'x' {
			arg++
		}
		out = c.Append(out, f.pack(c, arg))
	}
	return lua.Values(string(out))
}

func (f field) pack(c lua.Call, arg int) string {
	var n uint64
	switch f.kind {
	case 'x':
	case 's':
		return c.Text(arg) + "\x00"
	case 'c':
		text := c.Text(arg)
		if f.size == 0 {
			return text
		}
		c.Require(len(text) >= f.size, arg+1, "string too short")
		return text[:f.size]
	case 'f':
		n = uint64(math.Float32bits(float32(c.Number(arg))))
	case 'd':
		n = math.Float64bits(c.Number(arg))
	default:
		n = lua.TruncateUnsigned(c.Number(arg))
	}
	return f.reorder(appendBigEndian(nil, n, f.size))
}

func unpackStruct(c lua.Call) (values []lua.Value) {
	c.Text(1)
	data, at := c.Text(2), c.IntOr(3, 1)-1
	c.Require(at != -1, 3, "offset must be 1 or greater")
	for f := range fields(c) {
		at += f.padding(at)
		if f.kind == 'c' && f.size == 0 {
			f.size, values = popSize(c, values)
		}
		c.Require(at >= 0 && f.size >= 0 && f.size <= len(data)-at, 2, "data string too short")
		if len(values) >= lua.MaxResults {
			c.Fail("stack overflow (too many results)")
		}
		if f.kind == 's' {
			f.size = 1 + strings.IndexByte(data[at:], 0)
			if f.size == 0 {
				c.Fail("unfinished string in data")
			}
		}
		c.Allocate(f.size)
		if f.kind != 'x' {
			values = append(values, f.unpack(data[at:at+f.size]))
		}
		at += f.size
	}
	return append(values, float64(at+1))
}

// popSize returns the string size for the format "c0" of struct.unpack. In this format, the size is the value that was
// unpacked last. popSize removes that value from the slice `values`.
func popSize(c lua.Call, values []lua.Value) (size int, rest []lua.Value) {
	last := max(0, len(values)-1)
	n, ok := c.ToNumber(lua.First(values[last:]))
	if !ok {
		c.Fail("format 'c0' needs a previous size")
	}
	return int(lua.Truncate(n)), values[:last]
}

func (f field) unpack(data string) lua.Value {
	switch f.kind {
	case 'c':
		return strings.Clone(data)
	case 's':
		return strings.Clone(cstring.Of(data))
	}
	switch data = f.reorder([]byte(data)); f.kind {
	case 'f':
		return float64(math.Float32frombits(uint32(bigEndian(data))))
	case 'd':
		return math.Float64frombits(bigEndian(data))
	case 'b', 'h', 'i', 'l':
		return float64(signedBigEndian(data))
	}
	return float64(bigEndian(data))
}

func structSize(c lua.Call) []lua.Value {
	size := 0
	for f := range fields(c) {
		c.Require(f.kind != 's', 1, "option 's' has no fixed size")
		c.Require(f.kind != 'c' || f.size > 0, 1, "option 'c0' has no fixed size")
		size += f.padding(size) + f.size
	}
	return lua.Values(float64(size))
}
