package rdb

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// These markers start an encoded length or string. The top two bits say what follows: a length of 6, 14, 32 or 64 bits,
// or a special encoding.
const (
	length14   = 0x40
	length32   = 0x80
	length64   = 0x81
	formInt8   = 0xc0
	formInt16  = 0xc1
	formInt32  = 0xc2
	formLZF    = 0xc3
	formPrefix = 0xc0
)

// footerSize is the size of the version and the checksum at the end of a payload, in bytes.
const footerSize = 2 + 8

// AppendPayload appends the DUMP payload for v to dst. It panics if v.Kind is invalid, or if the last field of a
// hash has no value.
//
// Redis accepts the payload only if v follows these rules, which AppendPayload does not check:
//   - Lists, sets, hashes and sorted sets must not be empty.
//   - Members and fields must be unique.
//   - Scores must not be NaN.
func AppendPayload(dst []byte, v Value) []byte {
	start := len(dst)
	switch v.Kind {
	case String:
		dst = appendString(append(dst, typeString), v.Str)
	case List:
		dst = appendStrings(append(dst, typeList), len(v.Items), v.Items)
	case Set:
		dst = appendStrings(append(dst, typeSet), len(v.Items), v.Items)
	case Hash:
		if len(v.Items)%2 != 0 {
			panic("rdb: the last field of a hash has no value")
		}
		dst = appendHash(dst, v)
	case ZSet:
		dst = appendMembers(append(dst, typeZSet), v.Members)
	case Stream:
		dst = appendStream(append(dst, typeStream2), v.Stream)
	default:
		panic(fmt.Sprintf("rdb: value of no kind: %v", v.Kind))
	}
	return appendFooter(dst, start)
}

// appendFooter completes the payload that begins at dst[start].
func appendFooter(dst []byte, start int) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, version)
	return binary.LittleEndian.AppendUint64(dst, checksum(dst[start:]))
}

func appendStrings(dst []byte, count int, items []string) []byte {
	dst = appendLength(dst, count)
	for _, s := range items {
		dst = appendString(dst, s)
	}
	return dst
}

func appendMembers(dst []byte, members []Member) []byte {
	dst = appendLength(dst, len(members))
	for _, m := range members {
		dst = appendString(dst, m.Name)
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(m.Score))
	}
	return dst
}

func appendLength(dst []byte, n int) []byte { return appendUint(dst, uint64(n)) }

func appendUint(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, length14|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, length32), uint32(n))
	default:
		return binary.BigEndian.AppendUint64(append(dst, length64), n)
	}
}

// appendString encodes s in the same way as Redis, but never compresses it.
func appendString(dst []byte, s string) []byte {
	n, ok := smallInt(s)
	switch {
	case !ok:
		return append(appendLength(dst, len(s)), s...)
	case n == int64(int8(n)):
		return append(dst, formInt8, byte(n))
	case n == int64(int16(n)):
		return binary.LittleEndian.AppendUint16(append(dst, formInt16), uint16(n))
	default:
		return binary.LittleEndian.AppendUint32(append(dst, formInt32), uint32(n))
	}
}

// smallInt parses s as a 32-bit integer. It accepts only the form that Redis writes: for example, "7" but not "07".
func smallInt(s string) (n int64, ok bool) {
	if len(s) > len("-2147483648") {
		return 0, false
	}
	n, ok = decimal.Parse(s)
	return n, ok && n == int64(int32(n))
}
