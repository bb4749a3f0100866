package rdb

import (
	"encoding/binary"
	"hash/crc64"
	"sync"
)

// jones returns the tables for the CRC64 variant "Jones", which Redis uses. Table i has the effect of a byte that i more
// bytes follow ("slicing-by-8"). Package crc64 keeps such tables only for its own polynomials. For any other, it takes an
// input below 2 KiB byte by byte, and builds the tables anew for each longer one.
var jones = sync.OnceValue(func() *[8]crc64.Table {
	t := &[8]crc64.Table{*crc64.MakeTable(0x95ac9329ac4bc9b5)}
	for i := 1; i < len(t); i++ {
		for b, sum := range &t[i-1] {
			t[i][b] = t[0][byte(sum)] ^ sum>>8
		}
	}
	return t
})

func checksum(p []byte) uint64 { return extendChecksum(0, p) }

// extendChecksum returns the checksum of some bytes that p follows.
func extendChecksum(sum uint64, p []byte) uint64 {
	t := jones()
	for ; len(p) >= 8; p = p[8:] {
		sum ^= binary.LittleEndian.Uint64(p)
		sum = (t[7][byte(sum)] ^ t[6][byte(sum>>8)]) ^ (t[5][byte(sum>>16)] ^ t[4][byte(sum>>24)]) ^
			((t[3][byte(sum>>32)] ^ t[2][byte(sum>>40)]) ^ (t[1][byte(sum>>48)] ^ t[0][sum>>56]))
	}
	for _, b := range p {
		sum = t[0][byte(sum)^b] ^ sum>>8
	}
	return sum
}
