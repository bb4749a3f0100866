package rdb

import (
	"bufio"
	"fmt"
	"hash/crc64"
	"io"
	"slices"
)

// A fileInput reads the basic elements of an RDB file, and keeps the bytes of the current record. After the first
// error, all its methods return zero values.
type fileInput struct {
	src    *bufio.Reader
	valkey bool   // the file uses the type numbers of Valkey 9
	record []byte // the bytes since the last call of discard
	begin  int64  // the position of the current record in the file
	offset int64  // number of discarded bytes
	sum    uint64 // checksum of the discarded bytes
	err    error

	skipping bool         // nobody needs the bytes that are being read, so take may discard them
	large    func() error // see FileReader.BeforeLarge; nil after its call
	seen     contents
}

// contents counts what a fileInput has passed.
type contents struct {
	strings, bytes uint64 // the bytes are those after decompression
	producers      int    // of XADD IDMP
}

func (in *fileInput) fail(err error) {
	if in.err == nil {
		in.err = fmt.Errorf("RDB record at byte %d: %w", in.begin, err)
	}
}

// discard adds the bytes that were read to the checksum, and then drops them.
func (in *fileInput) discard() {
	in.sum = ^crc64.Update(^in.sum, jones, in.record)
	in.offset += int64(len(in.record))
	in.record = in.record[:0]
}

const (
	pieceSize   = 1 << 20
	largeRecord = 16 << 20
	maxLength   = 1 << 40 // no server holds such a string, so the rest of the file need not be read
)

// take reads n bytes. A damaged file may contain a huge n, so take does not allocate n bytes in advance. It grows its
// buffer piece by piece, and stops at the end of the file. If in.skipping is set, it returns only the last piece.
func (in *fileInput) take(n uint64) []byte {
	if n > maxLength {
		in.fail(fmt.Errorf("%w: a length of %d bytes", ErrFormat, n))
	}
	start := len(in.record)
	for n > 0 && in.err == nil {
		if in.skipping && len(in.record) >= pieceSize {
			in.discard()
			start = 0
		}
		if in.large != nil && len(in.record) >= largeRecord {
			in.err, in.large = in.large(), nil
			continue
		}
		have, piece := len(in.record), int(min(n, pieceSize))
		in.record = slices.Grow(in.record, piece)[:have+piece]
		if _, err := io.ReadFull(in.src, in.record[have:]); err == io.EOF {
			in.fail(io.ErrUnexpectedEOF)
		} else if err != nil {
			in.fail(err)
		}
		n -= uint64(piece)
	}
	if in.err != nil {
		return nil
	}
	return in.record[start:]
}

// uint reads a little-endian integer of `width` bytes.
func (in *fileInput) uint(width uint64) (n uint64) {
	for i, c := range in.take(width) {
		n |= uint64(c) << (8 * i)
	}
	return n
}

func (in *fileInput) length() uint64 { return in.lengthFrom(in.uint(1)) }

func (in *fileInput) lengthFrom(first uint64) (n uint64) {
	switch {
	case first < length14:
		return first
	case first < length32:
		return first&0x3f<<8 | in.uint(1)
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
	switch first := in.uint(1); first {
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
	start := len(in.record)
	in.skipString()
	if in.err != nil || in.skipping {
		return ""
	}
	r := reader{rest: in.record[start:]}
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
