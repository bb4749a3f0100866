package command

import (
	"bytes"
	"strconv"
)

// leadingInt returns the number at the beginning of text, like the C function atoi. It returns
// 0 if there is no number. If the number is too large, only its lower 32 bits are used.
func leadingInt(text []byte) int {
	text = bytes.TrimLeft(text, " \t\n\v\f\r")
	end := 0
	for end < len(text) && (isDigit(text[end]) || (end == 0 && (text[0] == '-' || text[0] == '+'))) {
		end++
	}
	n, _ := strconv.ParseInt(string(text[:end]), 10, 64) // if the number is out of range, n is the nearest 64-bit integer, as in C
	return int(int32(n))
}

// positiveInt parses a positive number. If the number is too large, only its lower 32 bits are
// used.
func positiveInt(text []byte) (n int, ok bool) {
	if len(text) == 0 || !isDigit(text[0]) || text[0] == '0' {
		return 0, false
	}
	long, err := strconv.ParseInt(string(text), 10, 64)
	n = int(int32(long))
	return n, err == nil && n > 0
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
