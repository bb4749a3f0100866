package figures

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Count formats n with about three significant digits.
func Count(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.2fM", n/1e6)
	case n >= 1e5:
		return fmt.Sprintf("%.0fk", n/1e3)
	case n >= 1e4:
		return fmt.Sprintf("%.1fk", n/1e3)
	case n < 100:
		return fmt.Sprintf("%.3g", n)
	default:
		return fmt.Sprintf("%.0f", n)
	}
}

// Duration formats d with about three significant digits.
func Duration(d time.Duration) string {
	for _, unit := range []time.Duration{time.Microsecond, time.Millisecond, time.Second} {
		if d < 1000*unit {
			text := fmt.Sprintf("%.3g", float64(d)/float64(unit))
			if strings.Contains(text, "e") { // a value just below 1000 is rounded up to 1e+03
				text = "1000"
			}
			return text + " " + strings.ReplaceAll(unit.String()[1:], "µ", "u")
		}
	}
	return fmt.Sprintf("%.0f s", d.Seconds())
}

// Time is like Duration, but returns "-" for 0, which means that the figure is unknown.
func Time(d time.Duration) string { return ifKnown(d != 0, Duration(d)) }

// Rate is like Count, but returns "-" for 0.
func Rate(n float64) string { return ifKnown(n != 0, Count(n)) }

// Share formats a fraction as a percentage, and 0 as "-".
func Share(share float64) string { return ifKnown(share != 0, fmt.Sprintf("%.0f%%", 100*share)) }

// Quotient formats a divided by b, or returns "-" if one of them is 0.
func Quotient[T number](a, b T) string {
	return ifKnown(a != 0 && b != 0, fmt.Sprintf("%.2f", float64(a)/float64(b)))
}

func ifKnown(known bool, text string) string {
	if !known {
		return "-"
	}
	return text
}

// PrintRow prints one row of a Markdown table.
func PrintRow(w io.Writer, columns []string) {
	fmt.Fprintln(w, "| "+strings.Join(columns, " | ")+" |")
}
