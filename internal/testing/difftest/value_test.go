//go:build integration

package difftest

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// value is a decoded reply.
type value struct {
	kind  resp.Kind
	null  bool // a null of RESP2, which has the length -1
	text  string
	elems []value // elements of an aggregate; in a map, keys and values alternate
}

// parse decodes a complete reply.
func parse(raw []byte) value {
	v, _ := parseValue(raw)
	return v
}

func parseValue(raw []byte) (v value, rest []byte) {
	line, rest, _ := bytes.Cut(raw[1:], []byte("\r\n"))
	v = value{kind: resp.Kind(raw[0]), text: string(line)}
	n := 0
	switch v.kind {
	case resp.Bulk, resp.BlobError, resp.Verbatim, resp.Array, resp.Set, resp.Push, resp.Map:
		n, _ = strconv.Atoi(v.text)
		v.text, v.null = "", n < 0
	default:
		return v, rest
	}
	switch v.kind {
	case resp.Bulk, resp.BlobError, resp.Verbatim:
		if !v.null {
			v.text, rest = string(rest[:n]), rest[n+2:]
		}
		return v, rest
	case resp.Map:
		n *= 2
	}
	for range n {
		var elem value
		elem, rest = parseValue(rest)
		v.elems = append(v.elems, elem)
	}
	return v, rest
}

// String formats v with its types and contents, so that different values always give different strings.
func (v value) String() string {
	switch v.kind {
	case resp.Array, resp.Set, resp.Push, resp.Map:
		return v.aggregate()
	}
	if v.null {
		return string(v.kind) + "-1"
	}
	return string(v.kind) + strconv.Quote(v.text)
}

func (v value) aggregate() string {
	if v.null {
		return string(v.kind) + "-1"
	}
	texts := make([]string, len(v.elems))
	for i, elem := range v.elems {
		texts[i] = elem.String()
	}
	return fmt.Sprintf("%c[%s]", v.kind, strings.Join(texts, " "))
}

// isText reports whether v is a non-null string or an error.
func (v value) isText() bool {
	switch v.kind {
	case resp.Simple, resp.Error, resp.Bulk, resp.BlobError, resp.Verbatim:
		return !v.null
	}
	return false
}

// normalize returns a copy of the reply v that can be compared with the other side's reply. It replaces values that
// always differ, such as ports, with placeholders. `node` is the index of the node that sent v.
func (s *side) normalize(v value, node int) value {
	if v.isText() {
		v.text = s.normalizeText(v, node)
	}
	elems := make([]value, len(v.elems))
	for i, elem := range v.elems {
		elems[i] = s.normalize(elem, node)
		if i > 0 && elem.kind == resp.Int {
			elems[i].text = s.normalizeInt(v.elems[i-1].text, elem.text)
		}
	}
	v.elems = elems
	return v
}

func (s *side) normalizeText(v value, node int) string {
	word, number, _ := strings.Cut(v.text, " ")
	if v.kind == resp.Simple && (word == "BUMPED" || word == "STILL") {
		return word + " " + s.normalizeEpoch(number, node)
	}
	if v.text == s.host() {
		return "<host>"
	}
	return s.replies.Replace(v.text)
}

// normalizeEpoch makes an epoch relative by subtracting the node's epoch at the start of the run.
func (s *side) normalizeEpoch(text string, node int) string {
	epoch, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return text
	}
	return fmt.Sprintf("<epoch%+d>", epoch-s.epochs[node])
}

// normalizeInt replaces an integer in a reply with a placeholder, if the integer is a port, a client ID or a
// replication offset.
//
// The value alone does not show what an integer means. So normalizeInt looks at `before`, the preceding element of the
// reply, such as "port" or "id".
func (s *side) normalizeInt(before, text string) string {
	switch before {
	case s.host(), "port":
		if name, ok := s.ports[text]; ok {
			return name
		}
	case "id":
		return "<client>"
	case "replication-offset":
		return "<offset>"
	}
	return text
}
