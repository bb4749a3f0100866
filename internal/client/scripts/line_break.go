package scripts

import (
	"bytes"
	"slices"
	"strings"
)

// HasLineBreak reports whether a key or an argument of a script contains CRLF. The arguments must have marshaled themselves.
func HasLineBreak(args []any) bool {
	return slices.ContainsFunc(args[min(2, len(args)):], func(arg any) bool {
		switch arg := arg.(type) {
		case string:
			return strings.Contains(arg, "\r\n")
		case *string:
			return arg != nil && strings.Contains(*arg, "\r\n")
		case []byte:
			return bytes.Contains(arg, []byte("\r\n"))
		}
		return false
	})
}
