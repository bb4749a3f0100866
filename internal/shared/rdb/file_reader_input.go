package rdb

import (
	"bufio"
	"fmt"
	"io"
	"slices"
)

// A fileInput reads the basic elements of an RDB file, and keeps the bytes of the current record. After the first
// error, all its methods return zero values.
//
// It copies what src has buffered, but consumes there only what it has read itself, because other data can follow the file.
type fileInput struct {
	src    *bufio.Reader // nil if buf has the whole input
	valkey bool          // the file uses the type numbers of Valkey 9
	err    error

	buf        []byte
	start, pos int    // the current record is buf[start:pos]
	peeked     int    // so many bytes at the end of buf are still in src
	offset     int64  // the position of buf in the file
	begin      int64  // the position of the current record in the file
	sum        uint64 // checksum of the bytes before buf

	unchecked bool         // the checksum is not needed
	skipping  bool         // nobody needs the bytes that are being read, so take may drop them
	large     func() error // see FileReader.BeforeLarge
	isLarge   bool         // `large` has been called for this record
	seen      contents
}

// contents counts what a fileInput has passed.
type contents struct {
	strings, bytes uint64 // the bytes are those after decompression
	producers      int    // of XADD IDMP
}

const (
	largeRecord = 16 << 20
	maxLength   = 1 << 40 // no server holds such a string, so the rest of the file need not be read
)

func (in *fileInput) fail(err error) {
	if in.err == nil {
		in.stop(fmt.Errorf("RDB record at byte %d: %w", in.begin, err))
	}
}

// stop ends the input with an error. Afterwards src continues behind the last byte that was read.
func (in *fileInput) stop(err error) {
	if read := in.peeked - (len(in.buf) - in.pos); read > 0 {
		_, _ = in.src.Discard(read)
	}
	in.err, in.buf, in.peeked = err, in.buf[:in.pos], 0
}

func (in *fileInput) beginRecord() {
	in.start, in.begin, in.isLarge = in.pos, in.offset+int64(in.pos), false
	if cap(in.buf) >= largeRecord {
		in.compact()
		in.buf = slices.Clone(in.buf)
	}
}

func (in *fileInput) record() []byte { return in.buf[in.start:in.pos] }

// compact adds the bytes before the current record to the checksum, and then drops them.
func (in *fileInput) compact() {
	if !in.unchecked {
		in.sum = extendChecksum(in.sum, in.buf[:in.start])
	}
	in.offset += int64(in.start)
	in.buf, in.start, in.pos = slices.Delete(in.buf, 0, in.start), 0, in.pos-in.start
}

// fill appends at least one byte to buf. It returns false at the end of the input, and after an error.
func (in *fileInput) fill() bool {
	if in.src == nil || in.err != nil {
		return false
	}
	if in.skipping {
		in.start = in.pos
	}
	in.compact()
	_, _ = in.src.Discard(in.peeked)
	in.peeked = 0
	if len(in.buf) >= largeRecord && in.large != nil && !in.isLarge {
		in.isLarge = true
		if err := in.large(); err != nil {
			in.stop(err)
			return false
		}
	}
	if _, err := in.src.Peek(1); err != nil {
		if err != io.EOF {
			in.fail(err)
		}
		return false
	}
	more, _ := in.src.Peek(in.src.Buffered())
	in.buf, in.peeked = append(in.buf, more...), len(more)
	return true
}

// take reads n bytes. A damaged file may contain a huge n, so take does not allocate n bytes in advance. It grows its
// buffer piece by piece, and stops at the end of the file. If in.skipping is set, it returns only the last piece of
// anything that is longer than a number.
func (in *fileInput) take(n uint64) []byte {
	if n > maxLength {
		in.fail(fmt.Errorf("%w: a length of %d bytes", ErrFormat, n))
	}
	for n > uint64(len(in.buf)-in.pos) {
		if in.skipping && n > 8 {
			n, in.pos = n-uint64(len(in.buf)-in.pos), len(in.buf)
		}
		if !in.fill() {
			in.fail(io.ErrUnexpectedEOF)
			return nil
		}
	}
	in.pos += int(n)
	return in.buf[in.pos-int(n) : in.pos]
}

// byte is uint(1), which is the most frequent read by far.
func (in *fileInput) byte() uint64 {
	if in.pos == len(in.buf) {
		return in.uint(1)
	}
	in.pos++
	return uint64(in.buf[in.pos-1])
}

// uint reads a little-endian integer of `width` bytes.
func (in *fileInput) uint(width uint64) (n uint64) {
	for i, c := range in.take(width) {
		n |= uint64(c) << (8 * i)
	}
	return n
}

func (in *fileInput) length() uint64 { return in.lengthFrom(in.byte()) }

func (in *fileInput) lengthFrom(first uint64) (n uint64) {
	switch {
	case first < length14:
		return first
	case first < length32:
		return first&0x3f<<8 | in.byte()
	case first > length64:
		in.fail(fmt.Errorf("%w: length begins with 0x%02x", ErrFormat, first))
		return 0
	}
	for _, c := range in.take(4 << (first - length32)) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (in *fileInput) skipLengths(n int) {
	for range n {
		in.length()
	}
}

func (in *fileInput) skipString() {
	in.seen.strings++
	switch first := in.byte(); first {
	case formInt8, formInt16, formInt32:
		in.take(1 << (first - formInt8))
	case formLZF:
		compressed := in.length()
		in.seen.bytes += in.length()
		in.take(compressed)
	default:
		size := in.lengthFrom(first)
		in.seen.bytes += size
		in.take(size)
	}
}

// text reads a string and decodes it. It returns "" if in.skipping is set.
func (in *fileInput) text() string {
	start := len(in.record())
	in.skipString()
	if in.err != nil || in.skipping {
		return ""
	}
	r := reader{rest: in.record()[start:]}
	s := r.str()
	if r.err != nil {
		in.fail(r.err)
	}
	return s
}

// repeat reads a count, and calls the given function that many times.
func (in *fileInput) repeat(element func()) {
	for n := in.length(); n > 0 && in.err == nil; n-- {
		element()
	}
}
