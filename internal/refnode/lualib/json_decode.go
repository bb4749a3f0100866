package lualib

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/refnode/lua"
)

// A jsonDecoder decodes JSON as cjson does. It cannot use encoding/json: cjson accepts more number formats, allows
// arbitrary bytes in strings, and includes token names in its errors.
type jsonDecoder struct {
	lua.Call
	*jsonSettings
	text, rest string
}

type token struct {
	kind  string    // the token's name in error messages; for invalid input, a description of the problem
	value lua.Value // nil unless the token is a complete value
	at    int
}

var (
	punctuation = map[byte]string{'{': "T_OBJ_BEGIN", '}': "T_OBJ_END", '[': "T_ARR_BEGIN", ']': "T_ARR_END", ',': "T_COMMA", ':': "T_COLON"}
	cNumber     = regexp.MustCompile(`^(?i)[-+]?(0x[0-9a-f]+\.?[0-9a-f]*(p[-+]?\d+)?|(\d+\.?\d*|\.\d+)(e[-+]?\d+)?|inf(inity)?|nan)`)
	notJSON     = regexp.MustCompile(`^(?i)(\+|-?(0[x\d]|inf|nan))`)
)

// maxNumberLength limits the length of a number, because parsing a number cannot be interrupted.
const maxNumberLength = 2048

func (j *jsonSettings) decode(c lua.Call) []lua.Value {
	c.Require(len(c.Args) == 1, 1, "expected 1 argument")
	text := cstring.Of(c.Text(1))
	if len(text) < 2 && len(c.Text(1)) >= 2 {
		c.Fail("JSON parser does not support UTF-16 or UTF-32")
	}
	c.Allocate(len(text))
	d := jsonDecoder{c, j, text, text}
	v := d.value(d.next(), 1)
	d.expect(d.next(), "T_END", "the end")
	return lua.Values(v)
}

func (d *jsonDecoder) offset() int { return len(d.text) - len(d.rest) }

func (d *jsonDecoder) expect(t token, kind, description string) {
	if t.kind != kind {
		d.Fail("Expected %s but found %s at character %d", description, t.kind, t.at+1)
	}
}

func (d *jsonDecoder) value(t token, depth int) lua.Value {
	if t.value != nil {
		return t.value
	}
	end, separator := "T_OBJ_END", "comma or object end"
	if t.kind != "T_OBJ_BEGIN" {
		d.expect(t, "T_ARR_BEGIN", "value")
		end, separator = "T_ARR_END", "comma or array end"
	}
	if depth > min(d.decodeDepth, maxDepth) {
		d.Fail("Found too many nested data structures (%d) at character %d", depth, d.offset())
	}
	table := d.NewTable(0, 0)
	for i, t := 1, d.next(); t.kind != end; i, t = i+1, d.next() {
		if i > 1 {
			d.expect(t, "T_COMMA", separator)
			t = d.next()
		}
		if end == "T_ARR_END" {
			table.SetAt(i, d.value(t, depth+1))
			continue
		}
		d.expect(t, "T_STRING", "object key string")
		d.expect(d.next(), "T_COLON", "colon")
		table.Set(t.value, d.value(d.next(), depth+1))
	}
	return table
}

func (d *jsonDecoder) skip(prefix string) (found bool) {
	d.rest, found = strings.CutPrefix(d.rest, prefix)
	return found
}

func (d *jsonDecoder) next() token {
	d.Step(4)
	d.rest = strings.TrimLeft(d.rest, " \t\r\n")
	at := d.offset()
	switch {
	case d.rest == "":
		return token{"T_END", nil, at}
	case punctuation[d.rest[0]] != "":
		d.rest = d.rest[1:]
		return token{punctuation[d.text[at]], nil, at}
	case d.skip(`"`):
		return d.quoted(at)
	case d.skip("true"):
		return token{"T_BOOLEAN", true, at}
	case d.skip("false"):
		return token{"T_BOOLEAN", false, at}
	case d.skip("null"):
		return token{"T_NULL", lua.Null{}, at}
	}
	return d.number(at)
}

func (d *jsonDecoder) number(at int) token {
	head := d.rest[:min(len(d.rest), maxNumberLength)]
	extended, allowed := notJSON.MatchString(head), lua.IsTrue(d.decodeInvalid)
	if !strings.Contains("-0123456789", head[:1]) && !(extended && allowed) {
		return token{"invalid token", nil, at}
	}
	text := cNumber.FindString(head)
	f, ok := d.ToNumber(text)
	if !ok || (extended && !allowed) {
		return token{"invalid number", nil, at}
	}
	d.skip(text)
	return token{"T_NUMBER", f, at}
}

func (d *jsonDecoder) quoted(start int) token {
	var text []byte
	for {
		plain := strings.IndexAny(d.rest, `"\`)
		if plain < 0 {
			return token{"unexpected end of string", nil, len(d.text)}
		}
		text, d.rest = d.Append(text, d.rest[:plain]), d.rest[plain:]
		switch at := d.offset(); {
		case d.skip(`"`):
			return token{"T_STRING", string(text), start}
		case strings.HasPrefix(d.rest, `\u`):
			r, ok := d.codePoint()
			if !ok {
				return token{"invalid unicode escape code", nil, at}
			}
			text = utf8.AppendRune(text, r)
		case len(d.rest) > 1 && strings.Contains(escapeLetters, d.rest[1:2]):
			text, d.rest = append(text, escapedBytes[strings.IndexByte(escapeLetters, d.rest[1])]), d.rest[2:]
		default:
			return token{"invalid escape code", nil, at}
		}
	}
}

func (d *jsonDecoder) codePoint() (r rune, ok bool) {
	if r, ok = d.codeUnit(); !utf16.IsSurrogate(r) {
		return r, ok
	}
	low, _ := d.codeUnit()
	r = utf16.DecodeRune(r, low)
	return r, r != utf8.RuneError
}

func (d *jsonDecoder) codeUnit() (r rune, ok bool) {
	if !d.skip(`\u`) || len(d.rest) < 4 {
		return 0, false
	}
	n, err := strconv.ParseUint(d.rest[:4], 16, 16)
	d.rest = d.rest[4:]
	return rune(n), err == nil
}
