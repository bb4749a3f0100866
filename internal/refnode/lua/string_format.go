package lua

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

// A directive is one conversion in a format string, such as %-5.2f. The field `precision` includes the dot: ".2".
type directive struct{ flags, width, precision, verb string }

var quoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)

func stringFormat(c Call) []Value {
	var out []byte
	for format, arg := c.Text(1), 1; ; {
		literal, rest, found := strings.Cut(format, "%")
		out = c.Append(out, literal)
		switch {
		case !found:
			return Values(string(out))
		case strings.HasPrefix(rest, "%"):
			out, format = c.Append(out, "%"), rest[1:]
		default:
			arg++
			c.Require(arg <= len(c.Args), arg, "no value")
			var d directive
			d, format = parseDirective(c, rest)
			out = c.Append(out, d.format(c, arg))
		}
	}
}

func parseDirective(c Call, format string) (d directive, rest string) {
	take := func(n int) (taken string) {
		taken, format = format[:n], format[n:]
		c.Step(n)
		return taken
	}
	takeAll := func(set string) string { return take(len(format) - len(strings.TrimLeft(format, set))) }
	d.flags, d.width = takeAll("-+ #0"), takeAll("0123456789")
	if strings.HasPrefix(format, ".") {
		d.precision = take(1) + takeAll("0123456789")
	}
	d.verb = take(min(1, len(format)))
	switch {
	case len(d.flags) > 5:
		c.Fail("invalid format (repeated flags)")
	case len(d.width) > 2 || len(d.precision) > 3:
		c.Fail("invalid format (width or precision too long)")
	}
	return d, format
}

func (d directive) format(c Call, arg int) string {
	switch d.verb {
	case "c":
		return cstring.Of(d.pad(string([]byte{byte(c.Int(arg))})))
	case "d", "i":
		return d.formatSigned(Truncate(c.Number(arg)))
	case "u", "o", "x", "X":
		d.flags = strings.ReplaceAll(strings.ReplaceAll(d.flags, "+", ""), " ", "")
		return d.print(strings.Replace(d.verb, "u", "d", 1), TruncateUnsigned(c.Number(arg)))
	case "e", "E", "f", "g", "G":
		return d.formatFloat(c.Number(arg))
	case "q":
		c.Allocate(4 * len(c.Text(arg)))
		return `"` + quoter.Replace(c.Text(arg)) + `"`
	case "s":
		return d.formatText(c.Text(arg))
	}
	c.Fail("invalid option '%%%s' to 'format'", d.verb)
	return ""
}

func (d directive) print(verb string, v any) string {
	return fmt.Sprintf("%"+d.flags+d.width+d.precision+verb, v)
}

func (d directive) formatSigned(n int64) string {
	if n == 0 && strings.TrimRight(d.precision, "0") == "." { // there are no digits, but unlike fmt, C writes the sign
		return d.pad(strings.TrimSuffix(directive{flags: d.flags}.print("d", n), "0"))
	}
	return d.print("d", n)
}

func (d directive) formatFloat(f float64) string {
	switch {
	case IsFinite(f):
		d.precision = cmp.Or(d.precision, ".6")
		return d.print(d.verb, f)
	case d.verb == "E" || d.verb == "G":
		return d.pad(strings.ToUpper(FormatNumber(f, 1)))
	}
	return d.pad(FormatNumber(f, 1))
}

func (d directive) formatText(text string) string {
	if d.precision != "" {
		n, _ := strconv.Atoi(d.precision[1:]) // a dot without digits means 0
		text = text[:min(n, len(text))]
	}
	if len(text) >= 100 { // as in Lua: a long string stays unchanged; a shorter one goes through C's sprintf, which stops at a zero byte
		return text
	}
	return d.pad(cstring.Of(text))
}

// pad pads text to the directive's width in bytes. Package fmt would measure the width in runes.
func (d directive) pad(text string) string {
	width, _ := strconv.Atoi(d.width)
	padding := strings.Repeat(" ", max(0, width-len(text)))
	if strings.Contains(d.flags, "-") {
		return text + padding
	}
	return padding + text
}
