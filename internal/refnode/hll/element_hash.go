package hll

import (
	"encoding/binary"
	"math/bits"
)

const (
	indexBits     = 14
	rankBits      = 64 - indexBits
	registerCount = 1 << indexBits
)

// registerFor hashes an element to a register index and a rank. Each register stores the highest rank of all elements
// that hash to it.
//
// The low 14 bits of the hash are the index. The rank (1 to 51) is the position of the lowest 1 bit in the remaining
// bits.
func registerFor(element []byte) (index int, rank uint8) {
	h := hash(element)
	index = int(h % registerCount)
	above := h>>indexBits | 1<<rankBits // the added 1 bit limits the rank to 51, even if all other bits are 0
	return index, uint8(bits.TrailingZeros64(above) + 1)
}

const (
	hashSeed     = 0xadc83b19
	hashMultiply = 0xc6a4a7935bd1e995
	hashShift    = 47
)

// hash returns the MurmurHash64A of data.
func hash(data []byte) uint64 {
	h := uint64(hashSeed) ^ uint64(len(data))*hashMultiply
	for ; len(data) >= 8; data = data[8:] {
		k := binary.LittleEndian.Uint64(data) * hashMultiply
		k ^= k >> hashShift
		h = (h ^ k*hashMultiply) * hashMultiply
	}
	if len(data) > 0 {
		var rest [8]byte
		copy(rest[:], data)
		h = (h ^ binary.LittleEndian.Uint64(rest[:])) * hashMultiply
	}
	h = (h ^ h>>hashShift) * hashMultiply
	return h ^ h>>hashShift
}
