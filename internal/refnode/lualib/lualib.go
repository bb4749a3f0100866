// Package lualib contains the libraries that Redis adds to Lua: cjson, cmsgpack, struct and bit.
// Their results and error texts are those of redis-server 7.0.15.
package lualib

import "github.com/slotmesh/slotmesh/internal/refnode/lua"

// Open adds the libraries to the globals of s.
func Open(s *lua.State) {
	s.Globals.Set("cjson", newJSON(s))
	s.Globals.Set("cmsgpack", newMessagePack(s))
	s.Globals.Set("struct", newStruct(s))
	s.Globals.Set("bit", newBit(s))
}

// maxDepth limits the recursion depth of the decoders and encoders, even if a script has configured a higher limit.
const maxDepth = lua.MaxResults / 2

// appendBigEndian appends the lowest `size` bytes of n in big-endian order.
func appendBigEndian(dst []byte, n uint64, size int) []byte {
	for i := size - 1; i >= 0; i-- {
		dst = append(dst, byte(n>>(8*i)))
	}
	return dst
}

func bigEndian(data string) (n uint64) {
	for _, b := range []byte(data) {
		n = n<<8 | uint64(b)
	}
	return n
}

func signedBigEndian(data string) int64 {
	unused := max(0, 64-8*len(data))
	return int64(bigEndian(data)) << unused >> unused
}
