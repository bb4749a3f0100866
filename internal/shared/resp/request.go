package resp

import (
	"encoding"
	"encoding/binary"
	"net"
	"slices"
	"strconv"
)

// AppendRequest appends a request to dst. The slice `args` has the command and its arguments. The
// bytes are the same as those that go-redis sends. If [AppendArg] cannot encode an argument,
// AppendRequest returns dst unchanged and an error.
//
// AppendRequest does not keep args. It allocates only if dst is too small, or if an argument
// implements encoding.BinaryMarshaler.
func AppendRequest(dst []byte, args []any) ([]byte, error) {
	start := len(dst)
	dst = AppendArray(dst, len(args))
	for _, arg := range args {
		if text, ok := arg.(string); ok && isShort(len(text)) { // the usual argument saves a call
			dst = append(append(appendShortHeader(dst, len(text)), text...), "\r\n"...)
			continue
		}
		var err error
		if dst, err = AppendArg(dst, arg); err != nil {
			return dst[:start], err
		}
	}
	return dst, nil
}

// AppendArg appends one argument of a request to dst, as a bulk string. See [AppendText] for how the argument is
// converted to text. If there is an error, AppendArg returns dst unchanged.
func AppendArg(dst []byte, arg any) ([]byte, error) {
	switch arg := arg.(type) {
	case string:
		return AppendBulk(dst, arg), nil
	case []byte:
		return AppendBulk(dst, arg), nil
	case *string:
		if arg != nil {
			return AppendBulk(dst, *arg), nil
		}
	case int:
		return appendIntBulk(dst, int64(arg)), nil
	case int64:
		return appendIntBulk(dst, arg), nil
	}
	start := len(dst)
	dst, err := AppendText(dst, arg)
	if err != nil {
		return dst, err
	}
	return toBulk(dst, start), nil
}

// AppendText appends the text of an argument to dst, as go-redis encodes it:
//
//   - strings and bytes are not changed
//   - numbers are decimal; floats have the shortest form without an exponent
//   - a bool is 1 or 0, a time.Duration is in nanoseconds, a time.Time is in RFC 3339 format
//   - nil is empty, and a nil pointer counts as the zero value of its type
//   - an encoding.BinaryMarshaler encodes itself
//
// Any other type is an error, and AppendText then returns dst unchanged.
func AppendText(dst []byte, arg any) ([]byte, error) {
	switch arg := arg.(type) {
	case string:
		return append(dst, arg...), nil
	case []byte:
		return append(dst, arg...), nil
	case net.IP:
		return append(dst, arg...), nil
	case nil:
		return dst, nil
	}
	dst, known := appendScalar(dst, arg)
	if known {
		return dst, nil
	}
	marshaler, ok := arg.(encoding.BinaryMarshaler)
	if !ok {
		return dst, errUnencodable(arg)
	}
	text, err := marshaler.MarshalBinary()
	if err != nil {
		return dst, err
	}
	return append(dst, text...), nil
}

// toBulk turns dst[start:] into a RESP bulk string by inserting the length header and appending CRLF. It is used when
// the length is known only after encoding.
func toBulk(dst []byte, start int) []byte {
	var scratch [24]byte
	header := appendHeader(scratch[:0], Bulk, len(dst)-start)
	return append(slices.Insert(dst, start, header...), "\r\n"...)
}

// AppendBulk appends text to dst as a RESP bulk string.
func AppendBulk[T ~string | ~[]byte](dst []byte, text T) []byte {
	if isShort(len(text)) {
		dst = appendShortHeader(dst, len(text))
	} else {
		dst = AppendBulkHeader(dst, len(text))
	}
	return append(append(dst, text...), "\r\n"...)
}

// shortHeaders has the headers of the most common bulk strings, so that one store writes them. The last byte of each is its length.
var shortHeaders = func() (all [100]uint64) {
	for n := range all {
		var header [8]byte
		header[7] = byte(len(AppendBulkHeader(header[:0], n)))
		all[n] = binary.LittleEndian.Uint64(header[:])
	}
	return all
}()

// isShort reports whether appendShortHeader suits a string of n bytes. The string must cover the rest of the eight bytes of that store.
func isShort(n int) bool { return 2 <= n && n < len(shortHeaders) }

func appendShortHeader(dst []byte, n int) []byte {
	return binary.LittleEndian.AppendUint64(dst, shortHeaders[n])[:len(dst)+int(shortHeaders[n]>>56)]
}

// appendIntBulk appends a number as a RESP bulk string.
func appendIntBulk(dst []byte, n int64) []byte {
	var digits [20]byte
	return AppendBulk(dst, strconv.AppendInt(digits[:0], n, 10))
}

// AppendBulkHeader appends the header for a bulk string of n bytes to dst. The caller appends the text and "\r\n".
func AppendBulkHeader(dst []byte, n int) []byte { return appendHeader(dst, Bulk, n) }

// AppendArray appends the header of an array to dst. The caller appends its n elements.
func AppendArray(dst []byte, n int) []byte { return appendHeader(dst, Array, n) }

func appendHeader(dst []byte, kind Kind, n int) []byte {
	if n >= 0 && n < 10 {
		return append(dst, byte(kind), byte('0'+n), '\r', '\n')
	}
	if n >= 10 && n < 100 { // most keys
		return append(dst, byte(kind), byte('0'+n/10), byte('0'+n%10), '\r', '\n')
	}
	dst = append(dst, byte(kind))
	dst = strconv.AppendInt(dst, int64(n), 10)
	return append(dst, "\r\n"...)
}

// MarkerPrefix begins the token with which the client checks that replies match their requests.
const MarkerPrefix = "slotmesh-marker-"
