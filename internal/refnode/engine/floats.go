package engine

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

// parseFloat parses a float in the same way as Redis. It follows the C function strtod, but rejects NaN and text that
// contains spaces.
func parseFloat(text string) (f float64, ok bool) {
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil && !math.IsNaN(f) && !strings.Contains(text, "_")
}

// parseLimit parses the minimum or maximum of a score range. Like Redis, it follows the rules of C's strtod, without
// further checks. So the empty string means 0, leading spaces are ignored, and a zero byte ends the number.
func parseLimit(text string) (f float64, ok bool) {
	text = strings.TrimLeft(cstring.Of(text), " \t\n\v\f\r")
	if text == "" {
		return 0, true
	}
	return parseFloat(text)
}

// A longDouble imitates C's long double, which Redis uses for INCRBYFLOAT and HINCRBYFLOAT. The C type has 80
// bits, including a 64-bit significand. big.Float has no NaN, but these commands do not accept NaN anyway.
type longDouble = *big.Float

const longDoublePrecision, minExponent, maxExponent = 64, -16444, 16384

// parseLong parses what the C function strtold accepts, except NaN and text that contains spaces.
func parseLong(text string) (f longDouble, ok bool) {
	const maxLength = 5 << 10
	if len(text) >= maxLength || strings.Contains(text, "_") {
		return nil, false
	}
	text = strings.ToLower(text)
	base := 10
	switch unsigned := strings.TrimLeft(text, "+-"); {
	case unsigned == "infinity":
		text = strings.TrimSuffix(text, "inity")
	case strings.HasPrefix(unsigned, "0x"):
		base = 0 // read the prefix
	case strings.Contains(unsigned, "p"): // C allows a binary exponent only in hexadecimal numbers
		return nil, false
	}
	f, _, err := big.ParseFloat(text, base, longDoublePrecision, big.ToNearestEven)
	return f, err == nil && f.MantExp(nil) >= minExponent && f.MantExp(nil) <= maxExponent
}

// addLong returns a+b. It returns false if an operand or the sum is infinite.
func addLong(a, b longDouble) (sum longDouble, ok bool) {
	if a.IsInf() || b.IsInf() {
		return nil, false
	}
	sum = new(big.Float).SetPrec(longDoublePrecision).Add(a, b)
	return sum, sum.MantExp(nil) <= maxExponent
}

// formatLong formats f as Redis stores a long double: up to 17 decimal places, without trailing zeros.
func formatLong(f longDouble) string {
	text := strings.TrimRight(strings.TrimRight(f.Text('f', 17), "0"), ".")
	if text == "-0" {
		return "0"
	}
	return text
}

// shortest formats a finite number with as few digits as possible. It follows Redis 7.2 in deciding when to use an
// exponent.
func shortest(f float64) string {
	if f != 0 && f == math.Trunc(f) && math.Abs(f) <= math.MaxInt64/2 {
		return itoa(int64(f))
	}
	mantissa, power, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	exponent, _ := strconv.Atoi(power)
	_, decimals, _ := strings.Cut(mantissa, ".")
	if last := exponent - len(decimals); (last > -7 && last < 8) || (exponent > -4 && exponent < 4) {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return fmt.Sprintf("%se%+d", mantissa, exponent)
}
