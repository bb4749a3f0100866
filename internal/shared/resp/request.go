package resp

import (
	"encoding"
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
		if text, ok := arg.(string); ok { // the usual argument saves a call
			dst = AppendBulk(dst, text)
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
	const most = 5 + 2 // a text under 100 bytes needs at most 5 bytes for the header ("$99\r\n") and 2 for the final CRLF
	at, n := len(dst), len(text)
	if n >= 100 || cap(dst)-at < n+most {
		dst = AppendBulkHeader(dst, n)
		dst = append(dst, text...)
		return append(dst, "\r\n"...)
	}
	// Fast path for short texts, which are the most common. Arrays need one check of their bounds, instead of one for each byte.
	header := (*[5]byte)(dst[at : at+5])
	if length := byte(n); length < 10 {
		*header, at = [5]byte{byte(Bulk), '0' + length, '\r', '\n'}, at+4
	} else {
		*header, at = [5]byte{byte(Bulk), '0' + length/10, '0' + length%10, '\r', '\n'}, at+5
	}
	dst = dst[:at+n+2]
	*(*[2]byte)(dst[at+n:]) = [2]byte{'\r', '\n'}
	copy(dst[at:at+n], text)
	return dst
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
