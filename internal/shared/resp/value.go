package resp

import (
	"bytes"
	"strconv"
	"unsafe"
)

// Value is a string, an integer or a null. It can be a whole reply, or one element of a reply.
type Value struct {
	Kind Kind  // Simple, Bulk, Int or Null; 0 for all other types
	Int  int64 // the number, if Kind is Int
	Size int   // encoded size in bytes
	text []byte
}

// ReadValue reads the value at the beginning of raw. The value must be complete.
func ReadValue(raw []byte) (v Value) {
	end, ok := lineEnd(raw)
	if !ok {
		return v
	}
	line, next := raw[1:end], end+2
	switch kind := Kind(raw[0]); kind {
	case Simple:
		return Value{Kind: kind, text: line, Size: next}
	case Null:
		return Value{Kind: kind, Size: next}
	case Int:
		if n, size := ReadInt(raw); size > 0 {
			return Value{Kind: kind, Int: n, Size: size}
		}
	case Bulk:
		if n, ok := parseLength(line); ok {
			return Value{Kind: kind, text: raw[next : next+n], Size: next + n + 2}
		}
		return nullBulk(line, next)
	case Array:
		return nullBulk(line, next)
	}
	return v
}

// OK is the most common reply.
const OK = "+OK\r\n"

// ReadBulk reads the bulk string at the beginning of raw. It is faster than ReadValue. It returns the text and the
// encoded size. The size is 0 if the value is not a bulk string, or if the string is 100 MB or longer.
//
// If `keep` is true, the text is not copied: it shares its memory with raw.
func ReadBulk(raw []byte, keep bool) (text string, size int) {
	if len(raw) == 0 || Kind(raw[0]) != Bulk {
		return "", 0
	}
	n, size := wholeBulk(raw)
	if n == 0 {
		return "", size
	}
	bytes := raw[size-2-n : size-2]
	if keep {
		return unsafe.String(&bytes[0], n), size
	}
	return CopyText(bytes), size
}

// CopyText copies b into a new string whose memory is writable. This is needed because StringCmd.Bytes returns the
// string's memory as a []byte, which users may modify. A plain string(b) would not be safe: if b has one byte, Go
// returns a string in read-only memory.
func CopyText(b []byte) string {
	text := make([]byte, len(b))
	copy(text, b)
	return unsafe.String(unsafe.SliceData(text), len(text))
}

// ReadInt reads the integer at the beginning of raw, and returns it with its encoded size. The size is 0 for all other values.
func ReadInt(raw []byte) (n int64, size int) {
	if len(raw) == 0 || Kind(raw[0]) != Int {
		return 0, 0
	}
	if n, size = wholeInt(raw); size > 0 {
		return n, size
	}
	end, ok := lineEnd(raw)
	if !ok {
		return 0, 0
	}
	n, err := strconv.ParseInt(string(raw[1:end]), 10, 64)
	if err != nil {
		return 0, 0
	}
	return n, end + 2
}

// ReadFloat reads the number at the beginning of raw, which is a double in RESP3 and a bulk string in RESP2. It
// returns the number and its encoded size. The size is 0 for all other values.
func ReadFloat(raw []byte) (f float64, size int) {
	text, size := ReadBulk(raw, true)
	if size == 0 {
		end, ok := lineEnd(raw)
		if !ok || Kind(raw[0]) != Double {
			return 0, 0
		}
		text, size = unsafe.String(&raw[1], end-1), end+2
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0, 0
	}
	return f, size
}

// ReadArray reads the header of the array at the beginning of raw. It returns the number of
// elements and the size of the header. The first element begins after the header. The result `ok` is
// false if raw does not begin with an array.
func ReadArray(raw []byte) (n, size int, ok bool) {
	if len(raw) == 0 || Kind(raw[0]) != Array {
		return 0, 0, false
	}
	end, ok := lineEnd(raw)
	if ok {
		n, ok = parseLength(raw[1:end])
	}
	return n, end + 2, ok
}

// ReadCollection reads the header of the array, set or map at the beginning of `raw`. n is the number of elements, or
// the number of pairs for a map. `size` is the size of the header in bytes. If `raw` begins with any other type,
// `kind` is 0.
func ReadCollection(raw []byte) (kind Kind, n, size int) {
	end, ok := lineEnd(raw)
	if !ok {
		return 0, 0, 0
	}
	kind = Kind(raw[0])
	if n, ok = parseLength(raw[1:end]); !ok || (kind != Array && kind != Set && kind != Map) {
		return 0, 0, 0
	}
	return kind, n, end + 2
}

// Text returns the text of a Simple or Bulk value. If keep is true, the string shares memory with the input
// of ReadValue, so that input must not change afterwards.
func (v *Value) Text(keep bool) string {
	switch {
	case v.Kind == Simple && string(v.text) == "OK": // the most common reply needs no allocation
		return "OK"
	case keep && len(v.text) > 0:
		return unsafe.String(&v.text[0], len(v.text))
	default:
		return string(v.text)
	}
}

// lineEnd returns the index of the first CRLF. It returns false if there is no CRLF, or in the rare case that the
// first '\r' is not followed by '\n'.
func lineEnd(raw []byte) (end int, ok bool) {
	end = bytes.IndexByte(raw, '\r')
	return end, end > 0 && end+1 < len(raw) && raw[end+1] == '\n'
}

// nullBulk returns a Null value if line is "-1". RESP2 encodes null as the length -1.
func nullBulk(line []byte, size int) (v Value) {
	if string(line) == "-1" {
		return Value{Kind: Null, Size: size}
	}
	return v
}

// parseLength parses a length without a sign.
func parseLength(line []byte) (n int, ok bool) {
	if len(line) == 0 || len(line) > 10 {
		return 0, false
	}
	for _, c := range line {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int(c-'0')
	}
	return n, true
}

// IsError reports whether a reply in the wire format is an error.
func IsError(reply []byte) bool { return reply[0] == '-' || reply[0] == '!' }

// IsNull reports whether a reply in the wire format is null. With RESP2, Kvrocks sends a null string where Redis sends a null array.
func IsNull(reply []byte) bool {
	kind := string(reply[:3])
	return kind == "_\r\n" || kind == "*-1" || kind == "$-1"
}
