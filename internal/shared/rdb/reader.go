package rdb

import (
	"encoding/binary"
	"fmt"
	"strconv"
)

// maxString is the maximum length of a string in Redis, in bytes.
const maxString = 512 << 20

// A reader decodes values from the bytes in its field `rest`. After the first
// error, all its methods return zero values.
type reader struct {
	rest []byte
	err  error
}

// fail stores an error, unless an earlier error is already stored.
func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
	}
	r.rest = nil
}

// end reports an error if there are unread bytes.
func (r *reader) end() {
	if len(r.rest) > 0 {
		r.fail("%d bytes too many", len(r.rest))
	}
}

// decodeInner decodes all of b with the function `read`, and appends the decoded elements to `items`.
func (r *reader) decodeInner(b []byte, items []string, read func(*reader, []string) []string) []string {
	if r.err != nil {
		return nil
	}
	inner := reader{rest: b}
	items = read(&inner, items)
	inner.end()
	if inner.err != nil {
		r.rest, r.err = nil, inner.err
		return nil
	}
	return items
}

// take returns the next n bytes without copying them.
func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.fail("%d bytes where %d were to follow", len(r.rest), n)
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) byte() byte {
	b := r.take(1)
	if b == nil {
		return 0
	}
	return b[0]
}

// uint reads an unsigned little-endian integer with the given width in bytes.
func (r *reader) uint(width int) (n uint64) {
	for i, c := range r.take(uint64(width)) {
		n |= uint64(c) << (8 * i)
	}
	return n
}

// int reads a signed little-endian integer with the given width in bytes.
func (r *reader) int(width int) int64 {
	return signed(r.uint(width), 8*width)
}

// signed interprets n as a two's complement number with the given number of bits.
func signed(n uint64, bits int) int64 {
	return int64(n<<(64-bits)) >> (64 - bits)
}

// decimal reads a signed integer and returns it as decimal text.
func (r *reader) decimal(width int) string {
	return strconv.FormatInt(r.int(width), 10)
}

// text reads a string of n bytes.
func (r *reader) text(n uint64) string { return string(r.take(n)) }

// length reads a length in the format of RDB files.
func (r *reader) length() uint64 {
	c := r.byte()
	if c >= formPrefix {
		r.fail("length begins with 0x%02x", c)
	}
	return r.lengthFrom(c)
}

// lengthFrom reads a length whose first byte c was already read.
func (r *reader) lengthFrom(c byte) uint64 {
	switch {
	case c < length14:
		return uint64(c)
	case c < length32:
		return uint64(c&0x3f)<<8 | uint64(r.byte())
	case c == length32:
		return r.bigEndian(4)
	case c == length64:
		return r.bigEndian(8)
	default:
		r.fail("length begins with 0x%02x", c)
		return 0
	}
}

func (r *reader) bigEndian(width int) uint64 {
	var b [8]byte
	copy(b[8-width:], r.take(uint64(width)))
	return binary.BigEndian.Uint64(b[:])
}

// count reads the number of elements that follow. `size` is the minimum number of bytes per element.
//
// count fails if the remaining input is too short for that many elements. This check keeps a corrupted number from
// causing a huge allocation.
func (r *reader) count(size int) int {
	n := r.length()
	if n > uint64(len(r.rest)/size) {
		r.fail("%d elements in %d bytes", n, len(r.rest))
		return 0
	}
	return int(n)
}

// str reads a string in any encoding.
func (r *reader) str() string { return string(r.bytes()) }

// bytes reads a string and returns it as a slice. It avoids a copy if possible.
func (r *reader) bytes() []byte {
	switch c := r.byte(); c {
	case formInt8:
		return strconv.AppendInt(nil, r.int(1), 10)
	case formInt16:
		return strconv.AppendInt(nil, r.int(2), 10)
	case formInt32:
		return strconv.AppendInt(nil, r.int(4), 10)
	case formLZF:
		return r.compressed()
	default:
		return r.take(r.lengthFrom(c))
	}
}

func (r *reader) compressed() []byte {
	packed, size := r.length(), r.length()
	src := r.take(packed)
	if size > maxString || size > uint64(len(src))*lzfRatio {
		r.fail("%d bytes compressed to %d", size, len(src))
		return nil
	}
	b, ok := decompress(src, int(size))
	if !ok {
		r.fail("compressed string is damaged")
	}
	return b
}
