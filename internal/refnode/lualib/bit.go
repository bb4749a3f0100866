package lualib

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/slotmesh/slotmesh/internal/refnode/lua"
)

func newBit(s *lua.State) *lua.Table {
	return s.NewLibrary(map[string]lua.Native{
		"tobit":   func(c lua.Call) []lua.Value { return bitResult(bitArg(c, 1)) },
		"bnot":    func(c lua.Call) []lua.Value { return bitResult(^bitArg(c, 1)) },
		"bswap":   func(c lua.Call) []lua.Value { return bitResult(bits.ReverseBytes32(bitArg(c, 1))) },
		"band":    combine(func(a, b uint32) uint32 { return a & b }),
		"bor":     combine(func(a, b uint32) uint32 { return a | b }),
		"bxor":    combine(func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  shift(func(a uint32, n int) uint32 { return a << n }),
		"rshift":  shift(func(a uint32, n int) uint32 { return a >> n }),
		"arshift": shift(func(a uint32, n int) uint32 { return uint32(int32(a) >> n) }),
		"rol":     shift(bits.RotateLeft32),
		"ror":     shift(func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) }),
		"tohex":   toHex,
	})
}

// bitArg rounds argument i to an integer and returns its low 32 bits.
//
// It does this by adding 3<<51. A float64 of that size has no bits left for a fraction. So the addition rounds the
// argument, and the integer ends up in the low bits of the mantissa.
func bitArg(c lua.Call, i int) uint32 { return uint32(math.Float64bits(c.Number(i) + 3<<51)) }

func bitResult(n uint32) []lua.Value { return lua.Values(float64(int32(n))) }

func combine(op func(a, b uint32) uint32) lua.Native {
	return func(c lua.Call) []lua.Value {
		result := bitArg(c, 1)
		for i := len(c.Args); i > 1; i-- {
			result = op(result, bitArg(c, i))
		}
		return bitResult(result)
	}
}

func shift(op func(a uint32, n int) uint32) lua.Native {
	return func(c lua.Call) []lua.Value { return bitResult(op(bitArg(c, 1), int(bitArg(c, 2)%32))) }
}

func toHex(c lua.Call) []lua.Value {
	n, digits, format := bitArg(c, 1), int64(8), "%08x"
	if len(c.Args) > 1 {
		digits = int64(int32(bitArg(c, 2)))
	}
	if digits < 0 {
		digits, format = -digits, "%08X"
	}
	return lua.Values(fmt.Sprintf(format, n)[8-min(digits, 8):])
}
