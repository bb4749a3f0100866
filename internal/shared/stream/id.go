package stream

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

// An ID identifies an entry: a time in milliseconds and a sequence number.
type ID struct{ Millis, Seq uint64 }

// MaxID is the greatest ID. The least one is the zero ID.
var MaxID = ID{math.MaxUint64, math.MaxUint64}

// ParseID parses "millis-seq" or "millis". In the second form the sequence number is defaultSeq.
func ParseID(text string, defaultSeq uint64) (id ID, ok bool) {
	millis, seq, hasSeq := strings.Cut(text, "-")
	id.Seq = defaultSeq
	if id.Millis, ok = parsePart(millis); ok && hasSeq {
		id.Seq, ok = parsePart(seq)
	}
	return id, ok
}

// parsePart parses one of the two numbers of an ID. Like the C library function that Redis uses, it accepts leading
// white space and a plus sign.
func parsePart(text string) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimLeft(text, " \t\n\v\f\r"), "+"), 10, 64)
	return n, err == nil
}

func (id ID) String() string {
	return strconv.FormatUint(id.Millis, 10) + "-" + strconv.FormatUint(id.Seq, 10)
}

// Bytes returns the 16 bytes by which Redis sorts and stores an ID.
func (id ID) Bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), id.Millis), id.Seq)
}

// IsZero reports whether the ID is 0-0.
func (id ID) IsZero() bool { return id == ID{} }

// Compare returns -1 if id is before `other`, 0 if they are equal, and 1 if id is after `other`.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Millis, other.Millis), cmp.Compare(id.Seq, other.Seq))
}

// Before reports whether id is less than other.
func (id ID) Before(other ID) bool { return id.Compare(other) < 0 }

// Next returns the smallest ID that is greater than id. For MaxID, it wraps around to the zero ID.
func (id ID) Next() ID {
	id.Seq++
	if id.Seq == 0 {
		id.Millis++
	}
	return id
}

// Previous is the inverse of Next.
func (id ID) Previous() ID {
	id.Seq--
	if id.Seq == math.MaxUint64 {
		id.Millis--
	}
	return id
}
