package command

import (
	"encoding"
	"fmt"
	"strconv"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// ArgText returns the text that is sent for an argument of a command. If the argument cannot be sent, the error names
// its type.
func ArgText(arg any) (string, error) {
	switch arg := arg.(type) {
	case string:
		return arg, nil
	case []byte:
		return string(arg), nil
	case *string:
		if arg != nil {
			return *arg, nil
		}
	}
	b, err := resp.AppendText(nil, arg)
	return string(b), err
}

// Text does the same as ArgText, but returns "" instead of an error if arg cannot be sent.
func Text(arg any) string {
	text, ok := arg.(string)
	if !ok {
		text, _ = ArgText(arg)
	}
	return text
}

// Int converts arg to a number. It returns false if arg is not a number.
func Int(arg any) (int, bool) {
	switch arg := arg.(type) {
	case int:
		return arg, true
	case int64:
		return int(arg), true
	}
	n, err := strconv.Atoi(Text(arg))
	return n, err == nil
}

// isWord reports whether arg equals word, ignoring case. It is meant for option names, so a numeric arg never matches.
func isWord(arg any, word string) bool {
	switch arg := arg.(type) {
	case string:
		return equalFold(arg, word)
	case []byte:
		return equalFold(string(arg), word)
	case *string, encoding.BinaryMarshaler:
		return equalFold(Text(arg), word)
	default:
		return false
	}
}

// Measure estimates the size of a request in the wire format. For strings, bytes and integers, the estimate is never too low.
// `plain` means that the arguments need neither Marshal nor CheckArgs.
func Measure(args []any) (size int, plain bool) {
	const ofNumber = len("-9223372036854775808")
	size, plain = len("*100\r\n")+len(args)*len("$99\r\n\r\n"), true
	for _, arg := range args {
		if text, ok := arg.(string); ok { // cheaper than the switch
			size += len(text)
			continue
		}
		switch arg := arg.(type) {
		case []byte:
			size += len(arg)
		case *string:
			size += len(Text(arg))
		case int, int32, int64, uint, uint32, uint64, float32, float64, bool, time.Duration, time.Time:
			size += ofNumber
		default:
			size, plain = size+ofNumber, false
		}
	}
	return size + min(size>>6, 8*len(args)+8), plain // longer headers
}

// CheckArgs checks that all arguments can be encoded. Its error names the first bad argument.
//
// Call it before the command is batched with others. In a batch, one bad argument would make the other commands fail
// too.
func CheckArgs(args []any) error {
	for i, arg := range args {
		if _, plain := Measure(args[i : i+1]); plain {
			continue
		}
		if _, err := resp.AppendText(nil, arg); err != nil {
			return encodingError{fmt.Errorf("argument %d: %w", i, err)}
		}
	}
	return nil
}

// An encodingError says that an argument cannot be encoded. It matches ErrArguments.
type encodingError struct{ error }

func (e encodingError) Unwrap() error      { return e.error }
func (encodingError) Is(target error) bool { return target == ErrArguments }
