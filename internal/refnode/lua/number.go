package lua

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

const spaces = " \t\n\v\f\r"

// FormatNumber formats f like %g in C, with the given number of significant digits.
func FormatNumber(f float64, digits int) string {
	if IsFinite(f) {
		return strconv.FormatFloat(f, 'g', digits, 64)
	}
	text := "inf"
	if math.IsNaN(f) {
		text = "nan"
	}
	if math.Signbit(f) {
		return "-" + text
	}
	return text
}

// IsFinite reports whether f is neither infinite nor NaN.
func IsFinite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }

// ParseNumber parses a number like strtod in C. Spaces may surround the number.
func ParseNumber(text string) (f float64, ok bool) {
	text = strings.Trim(cstring.Of(text), spaces)
	switch {
	case strings.Contains(text, "_"): // Go allows underscores in numbers, but C does not
		return 0, false
	case strings.EqualFold(text, "-nan"):
		return math.Copysign(math.NaN(), -1), true
	case strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP"):
		text += "p0" // Go requires an exponent in a hexadecimal float, but C does not
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil || errors.Is(err, strconv.ErrRange)
}

// ToNumber converts a number or a numeric string to a number.
func (s *State) ToNumber(v Value) (f float64, ok bool) {
	if text, ok := v.(string); ok {
		s.Step(len(text))
		return ParseNumber(text)
	}
	f, ok = v.(float64)
	return f, ok
}

// Truncate converts f like a cast in C on amd64: a number out of range becomes math.MinInt64.
func Truncate(f float64) int64 {
	if f >= -(1<<63) && f < 1<<63 {
		return int64(f)
	}
	return math.MinInt64
}

// TruncateUnsigned is like Truncate, but converts to an unsigned integer.
func TruncateUnsigned(f float64) uint64 {
	if f >= 1<<63 {
		return uint64(Truncate(f-(1<<63))) ^ 1<<63
	}
	return uint64(Truncate(f))
}
