// Package hll implements the HyperLogLog of redis-server 7.0, for PFADD, PFCOUNT and PFMERGE.
//
// Redis stores a HyperLogLog as a string with this layout:
//
//	4 bytes  "HYLL"
//	1 byte   the encoding: dense or sparse
//	3 bytes  unused
//	8 bytes  the cached cardinality, little-endian; the highest bit means "outdated"
//	rest     16384 registers
//
// The dense encoding uses six bits per register. The sparse encoding stores runs, which are sequences of registers
// with the same value.
//
// [Valid] checks only the header and the length. The other functions return [ErrCorrupted] if they find invalid runs.
package hll

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
)

const (
	magic      = "HYLL"
	encodingAt = 4 // offset of the encoding in the header
	countAt    = 8 // offset of the cached cardinality
	headerSize = 16

	denseEncoding  = 0
	sparseEncoding = 1

	stale = 1 << 63 // bit of the cached cardinality that marks it as outdated
)

// ErrInvalid means that a string is not a HyperLogLog. It has the same error text as in Redis.
//
//lint:ignore ST1005 the text is the server's
var ErrInvalid = errors.New("WRONGTYPE Key is not a valid HyperLogLog string value.")

// ErrCorrupted means that the runs of a sparse string do not contain exactly 16384 registers.
// It has the same error text as in Redis.
var ErrCorrupted = errors.New("INVALIDOBJ Corrupted HLL object detected")

// Valid reports whether s has the header and the length of a HyperLogLog.
func Valid(s []byte) bool {
	if len(s) < headerSize || !bytes.HasPrefix(s, []byte(magic)) {
		return false
	}
	return s[encodingAt] == sparseEncoding || (s[encodingAt] == denseEncoding && len(s) == denseSize)
}

// New returns an empty HyperLogLog in sparse encoding without a cached cardinality.
func New() []byte {
	s := make([]byte, headerSize, 2*headerSize)
	copy(s, magic)
	s[encodingAt] = sparseEncoding
	markStale(s)
	return appendRun(s, 0, registerCount)
}

// Add adds an element to the HyperLogLog s. It returns the updated HyperLogLog and whether a register has changed.
//
// Like the built-in append, Add may modify s, so use the returned slice afterwards. On error, that slice is s.
func Add(s, element []byte) (out []byte, changed bool, err error) {
	if !Valid(s) {
		return s, false, ErrInvalid
	}
	index, rank := registerFor(element)
	out, changed, err = set(s, index, rank)
	if changed {
		markStale(out)
	}
	return out, changed, err
}

// Count estimates the number of distinct elements in s.
//
// The result `out` is the value to store: a copy of s whose header caches the estimate. If s already has an up-to-date
// cached estimate, `out` is s itself.
//
// The estimate can overflow to 1<<63, but only if a client has edited the registers directly. Redis reports that
// estimate as a negative number.
func Count(s []byte) (n uint64, out []byte, err error) {
	if !Valid(s) {
		return 0, s, ErrInvalid
	}
	if n := binary.LittleEndian.Uint64(s[countAt:]); n&stale == 0 {
		return n, s, nil
	}
	h, err := histogramOf(s)
	if err != nil {
		return 0, s, err
	}
	n = h.estimate()
	out = slices.Clone(s)
	binary.LittleEndian.PutUint64(out[countAt:], n)
	return n, out, nil
}

// CountUnion returns the estimated number of different elements in all strings
// together. A nil string stands for a missing key. If several strings are
// invalid, CountUnion returns the error of the first one.
func CountUnion(ss ...[]byte) (uint64, error) {
	all, _, err := union(ss)
	if err != nil {
		return 0, err
	}
	return all.histogram().estimate(), nil
}

// Merge returns the union of the given HyperLogLogs. Pass nil for a missing key.
//
// The result takes its header from the first input. The result uses the sparse encoding only if all inputs are sparse
// and the union is small enough. If several inputs are invalid, Merge returns the error for the first invalid input.
func Merge(ss ...[]byte) (out []byte, err error) {
	all, dense, err := union(ss)
	if err != nil {
		return nil, err
	}
	if len(ss) == 0 || ss[0] == nil {
		out = New()
	} else {
		out = slices.Clone(ss[0])
	}
	if dense {
		if out, err = toDense(out); err != nil {
			return nil, err
		}
	}
	for index, rank := range all {
		if rank > 0 {
			if out, _, err = set(out, index, rank); err != nil {
				return nil, err
			}
		}
	}
	markStale(out)
	return out, nil
}

// union returns, for each register, its highest value in the given HyperLogLogs. It also reports whether any input is
// dense.
func union(ss [][]byte) (all registers, dense bool, err error) {
	for _, s := range ss {
		if s == nil {
			continue
		}
		if !Valid(s) {
			return all, dense, ErrInvalid
		}
		dense = dense || IsDense(s)
		if err := all.mergeFrom(s); err != nil {
			return all, dense, err
		}
	}
	return all, dense, nil
}

// set raises a register to at least the given rank, and reports whether the register has changed.
func set(s []byte, index int, rank uint8) (out []byte, changed bool, err error) {
	if IsDense(s) {
		return s, setDense(s, index, rank), nil
	}
	return setSparse(s, index, rank)
}

// IsDense reports whether a valid HyperLogLog has the dense encoding.
func IsDense(s []byte) bool { return s[encodingAt] == denseEncoding }

// markStale marks the cached cardinality as outdated.
func markStale(s []byte) { s[headerSize-1] |= stale >> 56 }
