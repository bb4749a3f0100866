package hll

import (
	"iter"
	"slices"
)

const (
	maxSparseSize = 3000 // in bytes, including the header; the default value of hll-sparse-max-bytes
	maxSparseRank = 32   // highest value in a VAL opcode

	maxZeroLength  = 64
	maxValueLength = 4
)

// A run is a sequence of consecutive registers with the same value. The sparse encoding has
// one opcode for each run:
//
//	00nnnnnn           ZERO: n+1 registers are 0
//	01nnnnnn nnnnnnnn  XZERO: n+1 registers are 0
//	1vvvvvnn           VAL: n+1 registers are v+1
type run struct {
	value  uint8
	length int
	size   int // number of bytes of the opcode
}

// readRun decodes the first opcode in ops.
//
// An XZERO opcode has two bytes. If the string ends after the first byte, readRun uses 0 as the second byte. This
// matches Redis, which reads the zero byte that terminates the string.
func readRun(ops []byte) run {
	op := ops[0]
	if op >= 0x80 {
		return run{value: op>>2&0x1f + 1, length: int(op&3) + 1, size: 1}
	}
	if op < 0x40 {
		return run{length: int(op) + 1, size: 1}
	}
	length := int(op&0x3f) << 8
	if len(ops) > 1 {
		length |= int(ops[1])
	}
	return run{length: length + 1, size: 2}
}

// appendRun appends the opcode for a run. If length is 0, it appends nothing.
func appendRun(ops []byte, value uint8, length int) []byte {
	switch n := length - 1; {
	case length == 0:
		return ops
	case value > 0:
		return append(ops, 0x80|(value-1)<<2|byte(n))
	case length <= maxZeroLength:
		return append(ops, byte(n))
	default:
		return append(ops, 0x40|byte(n>>8), byte(n))
	}
}

// runs iterates over the runs in s. It yields each run with the index of its first register.
//
// A corrupted string can describe more than registerCount registers. The iteration then stops after the first run that
// goes beyond registerCount, so that the index cannot overflow.
func runs(s []byte) iter.Seq2[int, run] {
	return func(yield func(int, run) bool) {
		first := 0
		for ops := s[headerSize:]; len(ops) > 0 && first <= registerCount; {
			r := readRun(ops)
			if !yield(first, r) {
				return
			}
			first += r.length
			ops = ops[min(r.size, len(ops)):]
		}
	}
}

// A runPosition is the position of a register in a sparse string.
type runPosition struct {
	run
	first    int // index of the first register in the run
	at       int // offset of the opcode
	previous int // offset of the previous opcode; for the first opcode, its own offset
}

// locate returns the run that contains the register with the given index.
func locate(s []byte, index int) (runPosition, error) {
	at, previous := headerSize, headerSize
	for first, r := range runs(s) {
		if index >= first+r.length {
			previous, at = at, at+r.size
			continue
		}
		if at+r.size > len(s) {
			break
		}
		return runPosition{run: r, first: first, at: at, previous: previous}, nil
	}
	return runPosition{}, ErrCorrupted
}

// setSparse raises a register of a sparse string to at least the given rank, and reports whether the register has
// changed. If the sparse encoding cannot store the new value, the string becomes dense.
func setSparse(s []byte, index int, rank uint8) (out []byte, changed bool, err error) {
	if rank > maxSparseRank {
		return promote(s, index, rank)
	}
	old, err := locate(s, index)
	if err != nil || old.value >= rank {
		return s, false, err
	}
	var room [5]byte
	ops := appendRun(room[:0], old.value, index-old.first)
	ops = appendRun(ops, rank, 1)
	ops = appendRun(ops, old.value, old.first+old.length-1-index)
	if grown := len(ops) - old.size; grown > 0 && len(s)+grown > maxSparseSize {
		return promote(s, index, rank)
	}
	s = slices.Replace(s, old.at, old.at+old.size, ops...)
	return joinRuns(s, old.previous), true, nil
}

// promote converts s to the dense encoding, and then raises the value of a
// register to `rank`. The old value must be lower.
func promote(s []byte, index int, rank uint8) (out []byte, changed bool, err error) {
	if out, err = toDense(s); err != nil {
		return s, false, err
	}
	return out, setDense(out, index, rank), nil
}

// joinRuns merges adjacent runs with the same value, starting at s[at]. A merged run must fit into one opcode.
//
// Like Redis, joinRuns stops after five steps. A step is either a merge or a move to the next opcode.
func joinRuns(s []byte, at int) []byte {
	for range 5 {
		if at >= len(s) {
			break
		}
		r := readRun(s[at:])
		if length := joinedLength(r, s[at+1:]); length > 0 {
			appendRun(s[:at], r.value, length)
			s = slices.Delete(s, at+1, at+2)
			continue
		}
		at += r.size
	}
	return s
}

// joinedLength returns the total number of registers in r and in the run after r. It returns 0
// if these two runs cannot be joined.
func joinedLength(r run, behind []byte) int {
	if r.value == 0 || len(behind) == 0 {
		return 0
	}
	next := readRun(behind)
	if next.value != r.value || r.length+next.length > maxValueLength {
		return 0
	}
	return r.length + next.length
}
