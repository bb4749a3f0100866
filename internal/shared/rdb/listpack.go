package rdb

import "strconv"

const (
	packEnd     = 0xff      // last byte of listpacks, ziplists and zipmaps
	manyEntries = 1<<16 - 1 // this value in the header means that the number of entries does not fit into 16 bits
)

// listpack reads a listpack: its size (32 bits), the number of entries (16 bits), the entries, and the end byte.
func (r *reader) listpack(items []string) []string {
	size := len(r.rest)
	if total := r.uint(4); total != uint64(size) {
		r.fail("listpack of %d bytes says %d", size, total)
	}
	count, before := r.uint(2), len(items)
	for r.more() {
		items = append(items, r.listpackEntry())
	}
	r.entries(count, len(items)-before)
	return items
}

// more reports whether another entry follows. If not, it consumes the end byte.
func (r *reader) more() bool {
	if len(r.rest) > 0 && r.rest[0] != packEnd {
		return true
	}
	r.byte()
	return false
}

// entries checks that the entry count in the header of a listpack or ziplist equals the number of entries
// read. The special count manyEntries means "unknown" and is always accepted.
func (r *reader) entries(declared uint64, got int) {
	if declared != manyEntries && declared != uint64(got) {
		r.fail("%d entries where %d were declared", got, declared)
	}
}

// listpackEntry reads one entry, which consists of an encoded value followed by the size of that encoding in bytes.
func (r *reader) listpackEntry() string {
	before := len(r.rest)
	s := r.listpackValue()
	r.backLength(before - len(r.rest))
	return s
}

func (r *reader) listpackValue() string {
	switch c := r.byte(); {
	case c < 0x80:
		return strconv.Itoa(int(c))
	case c < 0xc0:
		return r.text(uint64(c & 0x3f))
	case c < 0xe0:
		return strconv.FormatInt(signed(uint64(c&0x1f)<<8|uint64(r.byte()), 13), 10)
	case c < 0xf0:
		return r.text(uint64(c&0x0f)<<8 | uint64(r.byte()))
	case c == 0xf0:
		return r.text(r.uint(4))
	case c <= 0xf3:
		return r.decimal(int(c-0xf1) + 2)
	case c == 0xf4:
		return r.decimal(8)
	default:
		r.fail("listpack entry begins with 0x%02x", c)
		return ""
	}
}

// backLength reads the size field at the end of an entry, and checks that it equals n. Redis uses this field to read a
// listpack backwards.
//
// Each byte holds 7 bits of the size. The top bit is set in all bytes except the first.
func (r *reader) backLength(n int) {
	var got uint64
	for i, c := range r.take(backLengthSize(n)) {
		if more := c&0x80 != 0; more != (i > 0) {
			r.fail("listpack entry of %d bytes ends with 0x%02x", n, c)
		}
		got = got<<7 | uint64(c&0x7f)
	}
	if got != uint64(n) {
		r.fail("listpack entry of %d bytes says %d", n, got)
	}
}

// backLengthSize returns the number of bytes that are needed to store the size n. Each byte holds 7 bits.
//
// Except for the first limit, all limits below are one lower than necessary, exactly as in Redis. For example, 16383
// would fit in two bytes, but takes three.
func backLengthSize(n int) uint64 {
	switch {
	case n < 1<<7:
		return 1
	case n < 1<<14-1:
		return 2
	case n < 1<<21-1:
		return 3
	case n < 1<<28-1:
		return 4
	default:
		return 5
	}
}
