package script

import (
	"bytes"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/refnode/lua"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A replyReader converts the reply of a command to a Lua value. The reply must be valid.
type replyReader struct {
	*lua.State
	rest []byte
}

func (r *replyReader) value() lua.Value {
	line, rest, _ := bytes.Cut(r.rest, []byte("\r\n"))
	kind, text := resp.Kind(line[0]), string(line[1:])
	r.rest = rest
	switch kind {
	case resp.Simple:
		return tagged(r.State, "ok", text)
	case resp.Error:
		t := errorTable(r.State, text)
		t.Set("ignore_error_stats_update", true)
		return t
	case resp.Null:
		return nil
	case resp.Bool:
		return text == "t"
	case resp.BigNumber:
		return tagged(r.State, "big_number", text)
	}
	switch n, _ := lua.ParseNumber(text); {
	case kind == resp.Int:
		return n
	case kind == resp.Double:
		return tagged(r.State, "double", n)
	case line[0] == '|': // scripts do not see attributes
		r.aggregate(resp.Map, int(n))
		return r.value()
	case n < 0:
		return false
	case kind == resp.Bulk || kind == resp.Verbatim:
		return r.text(kind, int(n))
	default:
		return r.aggregate(kind, int(n))
	}
}

func (r *replyReader) text(kind resp.Kind, size int) lua.Value {
	text := string(r.rest[:size])
	r.rest = r.rest[size+2:]
	if kind == resp.Bulk {
		return text
	}
	t := tagged(r.State, "string", text[4:])
	t.Set("format", text[:3])
	return tagged(r.State, "verbatim_string", t)
}

func (r *replyReader) aggregate(kind resp.Kind, n int) lua.Value {
	t := r.NewTable(0, 0)
	switch kind {
	case resp.Map:
		for range n {
			t.Set(r.value(), r.value())
		}
		return tagged(r.State, "map", t)
	case resp.Set:
		for range n {
			t.Set(r.value(), true)
		}
		return tagged(r.State, "set", t)
	}
	for i := range n {
		t.SetAt(i+1, r.value())
	}
	return t
}

// maxReplyDepth limits how deeply the result of a script can be nested.
//
// Redis converts the result on the Lua stack. Each level of an array needs 1 stack entry, and each level of a map or
// set needs 3. The depth is counted in these entries. When the stack is full, Redis puts an error in place of the
// nested value.
const maxReplyDepth = lua.MaxResults - 5

// A replyWriter converts the result of a script to a reply. It calls no metamethods.
type replyWriter struct {
	in    *interpreter
	proto resp.Protocol
	out   []byte
}

func (w *replyWriter) value(v lua.Value, depth int) {
	w.in.Allocate(32)
	if depth >= maxReplyDepth {
		w.out = resp.AppendError(w.out, "ERR reached lua stack limit")
		return
	}
	switch v := v.(type) {
	case string:
		w.in.Allocate(len(v))
		w.out = resp.AppendBulk(w.out, v)
	case float64:
		w.out = resp.AppendInt(w.out, lua.Truncate(v))
	case bool:
		w.boolean(v)
	case *lua.Table:
		if !w.scalar(v) {
			w.aggregate(v, depth)
		}
	default:
		w.out = w.proto.AppendNull(w.out)
	}
}

func (w *replyWriter) boolean(b bool) {
	switch {
	case w.in.proto == resp.RESP3:
		w.out = w.proto.AppendBool(w.out, b)
	case b:
		w.out = resp.AppendInt(w.out, 1)
	default:
		w.out = w.proto.AppendNull(w.out)
	}
}

func (w *replyWriter) field(t *lua.Table, name string) (text string, ok bool) {
	text, ok = t.Get(name).(string)
	w.in.Allocate(len(text))
	return text, ok
}

// scalar writes the reply for a table that represents a single value, such as {ok="OK"}. It returns false
// for any other table.
func (w *replyWriter) scalar(t *lua.Table) bool {
	if text, ok := w.field(t, "err"); ok {
		w.out = appendError(w.out, cstring.Of(text))
	} else if text, ok := w.field(t, "ok"); ok {
		w.out = resp.AppendSimple(w.out, oneLine.Replace(cstring.Of(text)))
	} else if f, ok := t.Get("double").(float64); ok {
		w.out = w.proto.AppendDouble(w.out, f)
	} else if text, ok := w.field(t, "big_number"); ok {
		w.out = w.proto.AppendBigNumber(w.out, oneLine.Replace(text))
	} else {
		inner, ok := t.Get("verbatim_string").(*lua.Table)
		return ok && w.verbatim(inner)
	}
	return true
}

func (w *replyWriter) verbatim(t *lua.Table) bool {
	name, hasFormat := w.field(t, "format")
	text, hasText := w.field(t, "string")
	if !hasFormat || !hasText {
		return false
	}
	format := [3]byte{' ', ' ', ' '}
	copy(format[:], cstring.Of(name))
	w.out = w.proto.AppendVerbatim(w.out, format, text)
	return true
}

func (w *replyWriter) aggregate(t *lua.Table, depth int) {
	if pairs, ok := t.Get("map").(*lua.Table); ok {
		w.out = w.proto.AppendMap(w.out, pairs.Count())
		for key, value := range pairs.All() {
			w.value(key, depth+4)
			w.value(value, depth+3)
		}
		return
	}
	if members, ok := t.Get("set").(*lua.Table); ok {
		w.out = w.proto.AppendSet(w.out, members.Count())
		for key := range members.All() {
			w.value(key, depth+3)
		}
		return
	}
	n := 0
	for ; t.At(n+1) != nil; n++ {
		w.in.Step(1)
	}
	w.out = resp.AppendArray(w.out, n)
	for i := range n {
		w.value(t.At(i+1), depth+1)
	}
}
