package lualib

import (
	"math"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/lua"
)

// These are MessagePack type codes. A type code is the first byte of an encoded value. The codes for the larger sizes
// of a type follow the code for its smallest size: for example, the code for uint16 is mpUint8+1.
const (
	mpFixMap   = 0x80
	mpFixArray = 0x90
	mpFixStr   = 0xa0
	mpNil      = 0xc0
	mpFalse    = 0xc2
	mpTrue     = 0xc3
	mpFloat32  = 0xca
	mpFloat64  = 0xcb
	mpUint8    = 0xcc
	mpInt8     = 0xd0
	mpStr8     = 0xd9
	mpArray16  = 0xdc
	mpMap16    = 0xde
	mpNegative = 0xe0
)

// maxPackDepth limits how deeply tables may be nested. At this depth, cmsgpack encodes nil instead of a table.
const maxPackDepth = 16

func newMessagePack(s *lua.State) *lua.Table {
	library := s.NewLibrary(map[string]lua.Native{
		"pack":         packMessage,
		"unpack":       func(c lua.Call) []lua.Value { return unpackMessage(c, 0, 0) },
		"unpack_one":   func(c lua.Call) []lua.Value { return unpackMessage(c, 1, c.IntOr(2, 0)) },
		"unpack_limit": func(c lua.Call) []lua.Value { return unpackMessage(c, c.Int(2), c.IntOr(3, 0)) },
	})
	library.Set("_NAME", "cmsgpack")
	library.Set("_VERSION", "lua-cmsgpack 0.4.0")
	return library
}

func packMessage(c lua.Call) []lua.Value {
	c.Require(len(c.Args) > 0, 0, "MessagePack pack needs input.")
	var out []byte
	for _, v := range c.Args {
		out = packValue(c, out, v, 0)
	}
	return lua.Values(string(out))
}

func packValue(c lua.Call, out []byte, v lua.Value, depth int) []byte {
	c.Allocate(32)
	switch v := v.(type) {
	case bool:
		if v {
			return append(out, mpTrue)
		}
		return append(out, mpFalse)
	case float64:
		return packNumber(out, v)
	case string:
		if len(v) < 32 {
			return append(append(out, mpFixStr|byte(len(v))), v...)
		}
		return c.Append(packUnsigned(out, mpStr8, 1, uint64(len(v))), v)
	case *lua.Table:
		if depth < maxPackDepth {
			return packTable(c, out, v, depth+1)
		}
	}
	return append(out, mpNil)
}

// packUnsigned appends a type code and n, using as few bytes for n as possible.
//
// The parameters `code` and `size` give the first encoding to try, for example mpUint8 and 1 byte. While n does not
// fit, packUnsigned doubles the size and uses the next type code.
func packUnsigned(out []byte, code byte, size int, n uint64) []byte {
	for n>>(8*size) != 0 {
		code, size = code+1, 2*size
	}
	return appendBigEndian(append(out, code), n, size)
}

func packNumber(out []byte, f float64) []byte {
	n := lua.Truncate(f)
	switch {
	case float64(n) != f && float64(float32(f)) == f:
		return appendBigEndian(append(out, mpFloat32), uint64(math.Float32bits(float32(f))), 4)
	case float64(n) != f:
		return appendBigEndian(append(out, mpFloat64), math.Float64bits(f), 8)
	case n > math.MaxInt8:
		return packUnsigned(out, mpUint8, 1, uint64(n))
	case n >= -32:
		return append(out, byte(n))
	}
	code, size := byte(mpInt8), 1
	for n>>(8*size-1) != -1 {
		code, size = code+1, 2*size
	}
	return appendBigEndian(append(out, code), uint64(n), size)
}

func packCount(out []byte, short, long byte, n int) []byte {
	if n < 16 {
		return append(out, short|byte(n))
	}
	return packUnsigned(out, long, 2, uint64(n))
}

func packTable(c lua.Call, out []byte, t *lua.Table, depth int) []byte {
	if count, greatest, ok := listShape(t); ok && count == greatest {
		out = packCount(out, mpFixArray, mpArray16, count)
		for i := range count {
			out = packValue(c, out, t.At(i+1), depth)
		}
		return out
	}
	out = packCount(out, mpFixMap, mpMap16, t.Count())
	for key, value := range t.All() {
		out = packValue(c, packValue(c, out, key, depth), value, depth)
	}
	return out
}

// unpackMessage decodes up to `limit` MessagePack values, starting at the given offset. The result is the next
// offset, followed by the values.
//
// If limit and offset are both 0, it returns all values and no offset.
func unpackMessage(c lua.Call, limit, offset int) (values []lua.Value) {
	data, all := c.Text(1), limit == 0 && offset == 0
	switch {
	case offset < 0 || limit < 0:
		c.Fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(data))
	case offset > len(data):
		c.Fail("Start offset %d greater than input length %d.", offset, len(data))
	}
	u := unpacker{c, data[offset:]}
	for u.rest != "" && (all || len(values) < limit) {
		// The more values were already unpacked, the less deeply the next value may be nested. This imitates Redis,
		// which keeps both the unpacked values and the nesting levels on a Lua stack of limited size.
		values = append(values, u.value(len(values)/2))
	}
	switch {
	case all:
		return values
	case u.rest == "":
		return append(lua.Values(-1.0), values...)
	}
	return append(lua.Values(float64(len(data)-len(u.rest))), values...)
}

type unpacker struct {
	lua.Call
	rest string
}

func (u *unpacker) take(n uint64) (taken string) {
	if n > uint64(len(u.rest)) {
		u.Fail("Missing bytes in input.")
	}
	u.Allocate(32 + int(n))
	taken, u.rest = u.rest[:n], u.rest[n:]
	return taken
}

func (u *unpacker) unsigned(size uint64) uint64 { return bigEndian(u.take(size)) }

func (u *unpacker) value(depth int) lua.Value {
	if depth >= maxDepth {
		u.Fail("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
	}
	switch code := u.unsigned(1); {
	case code < mpFixMap || code >= mpNegative:
		return float64(int8(code))
	case code < mpFixArray:
		return u.table(code-mpFixMap, true, depth)
	case code < mpFixStr:
		return u.table(code-mpFixArray, false, depth)
	case code < mpNil:
		return strings.Clone(u.take(code - mpFixStr))
	case code >= mpMap16:
		return u.table(u.unsigned(2<<(code-mpMap16)), true, depth)
	case code >= mpArray16:
		return u.table(u.unsigned(2<<(code-mpArray16)), false, depth)
	case code >= mpStr8:
		return strings.Clone(u.take(u.unsigned(1 << (code - mpStr8))))
	case code == mpFalse || code == mpTrue:
		return code == mpTrue
	case code == mpFloat32:
		return float64(math.Float32frombits(uint32(u.unsigned(4))))
	case code == mpFloat64:
		return math.Float64frombits(u.unsigned(8))
	case code&^3 == mpUint8:
		return float64(int64(u.unsigned(1 << (code & 3))))
	case code&^3 == mpInt8:
		return float64(signedBigEndian(u.take(1 << (code & 3))))
	case code != mpNil:
		u.Fail("Bad data format in input.")
	}
	return nil
}

func (u *unpacker) table(n uint64, hasKeys bool, depth int) *lua.Table {
	t := u.NewTable(0, 0)
	for i := range n {
		key := lua.Value(float64(i + 1))
		if hasKeys {
			key = u.value(depth + 1)
		}
		t.Set(key, u.value(depth+1))
	}
	return t
}
