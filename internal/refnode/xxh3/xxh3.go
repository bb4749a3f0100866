// Package xxh3 computes the 64-bit hash XXH3 with the default seed and secret, as its specification defines it. Redis
// uses it for DIGEST. It is written out here, so that the users of clustertest get no further dependency.
package xxh3

import (
	"encoding/binary"
	"encoding/hex"
	"math/bits"
)

const (
	prime32a, prime32b, prime32c = 0x9E3779B1, 0x85EBCA77, 0xC2B2AE3D
	prime64a, prime64b, prime64c = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9
	prime64d, prime64e           = 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5
)

var secret, _ = hex.DecodeString("b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f" +
	"cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c" +
	"3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
	"a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364" +
	"eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e" +
	"2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e")

func at32(b []byte, i int) uint64 { return uint64(binary.LittleEndian.Uint32(b[i:])) }
func at64(b []byte, i int) uint64 { return binary.LittleEndian.Uint64(b[i:]) }

// Sum returns the hash of b.
func Sum(b []byte) uint64 {
	switch n := len(b); {
	case n == 0:
		return avalancheOfXXH64(at64(secret, 56) ^ at64(secret, 64))
	case n <= 3:
		combined := uint64(b[n-1]) | uint64(n)<<8 | uint64(b[0])<<16 | uint64(b[n/2])<<24
		return avalancheOfXXH64(combined ^ at32(secret, 0) ^ at32(secret, 4))
	case n <= 8:
		const prime = 0x9FB21C651E98DF25
		h := (at32(b, n-4) | at32(b, 0)<<32) ^ at64(secret, 8) ^ at64(secret, 16)
		h = (h ^ bits.RotateLeft64(h, 49) ^ bits.RotateLeft64(h, 24)) * prime
		h = (h ^ (h>>35 + uint64(n))) * prime
		return h ^ h>>28
	case n <= 16:
		low, high := at64(b, 0)^at64(secret, 24)^at64(secret, 32), at64(b, n-8)^at64(secret, 40)^at64(secret, 48)
		return avalanche(uint64(n) + bits.ReverseBytes64(low) + high + fold(low, high))
	case n <= 240:
		return sumMedium(b)
	}
	return sumLong(b)
}

func sumMedium(b []byte) uint64 {
	mix := func(i, j int) uint64 { return fold(at64(b, i)^at64(secret, j), at64(b, i+8)^at64(secret, j+8)) }
	n := len(b)
	h := uint64(n) * prime64a
	if n <= 128 {
		for i := range (n-1)/32 + 1 {
			h += mix(16*i, 32*i) + mix(n-16*(i+1), 32*i+16)
		}
		return avalanche(h)
	}
	for i := range 8 {
		h += mix(16*i, 16*i)
	}
	h = avalanche(h)
	for i := 8; i < n/16; i++ {
		h += mix(16*i, 16*(i-8)+3)
	}
	return avalanche(h + mix(n-16, 119))
}

func sumLong(b []byte) uint64 {
	const stripe, stripesPerBlock = 64, 16
	lanes := [8]uint64{prime32c, prime64a, prime64b, prime64c, prime64d, prime32b, prime64e, prime32a}
	accumulate := func(from, secretFrom int) {
		for i := range lanes {
			value := at64(b, from+8*i)
			keyed := value ^ at64(secret, secretFrom+8*i)
			lanes[i^1] += value
			lanes[i] += uint64(uint32(keyed)) * (keyed >> 32)
		}
	}
	for s := range (len(b) - 1) / stripe {
		accumulate(s*stripe, s%stripesPerBlock*8)
		if s%stripesPerBlock == stripesPerBlock-1 {
			for i, lane := range lanes {
				lanes[i] = (lane ^ lane>>47 ^ at64(secret, len(secret)-stripe+8*i)) * prime32a
			}
		}
	}
	accumulate(len(b)-stripe, len(secret)-stripe-7)
	h := uint64(len(b)) * prime64a
	for i := 0; i < len(lanes); i += 2 {
		h += fold(lanes[i]^at64(secret, 11+8*i), lanes[i+1]^at64(secret, 19+8*i))
	}
	return avalanche(h)
}

func fold(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

func avalanche(h uint64) uint64 {
	h = (h ^ h>>37) * 0x165667919E3779F9
	return h ^ h>>32
}

func avalancheOfXXH64(h uint64) uint64 {
	h = (h ^ h>>33) * prime64b
	h = (h ^ h>>29) * prime64c
	return h ^ h>>32
}
