package engine

import (
	"errors"
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/collection"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

// ErrNoKey means that the key does not exist.
var ErrNoKey = errors.New("no such key")

// Type returns the type of a key as TYPE reports it.
func (e *Engine) Type(key string) string {
	switch e.peek(key).(type) {
	case *str:
		return "string"
	case *list:
		return "list"
	case *hash:
		return "hash"
	case *set:
		return "set"
	case *sortedSet:
		return "zset"
	case *stream.Stream:
		return "stream"
	}
	return "none"
}

// maxPackedList is the size in bytes up to which newer versions store a list as one listpack.
const maxPackedList = 8 << 10

// Encoding returns the encoding of a key, which must exist. The result is what OBJECT ENCODING would report in Redis
// after the same commands.
func (e *Engine) Encoding(key string) string {
	switch v := e.peek(key).(type) {
	case *str:
		return v.encoding()
	case *list:
		return choose(e.has(dialect.MoreListpacks) && sizeOf(v) <= maxPackedList, "listpack", "quicklist")
	case *hash:
		return choose(v.Compact, choose(v.Due == 0, "listpack", "listpackex"), "hashtable")
	case *set:
		return choose(v.Compact, choose(v.Sorted, "intset", "listpack"), "hashtable")
	case *sortedSet:
		return choose(v.Compact, "listpack", "skiplist")
	}
	return "stream"
}

func (s *str) encoding() string {
	const maxEmbedded = 44
	if s.edited || len(s.bytes) > maxEmbedded {
		return "raw"
	}
	return choose(isInteger(string(s.bytes)) && !s.isFloat, "int", "embstr")
}

func isInteger(text string) bool {
	_, ok := decimal.Parse(text)
	return ok
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// Snapshot returns a copy of the value of key, or ErrNoKey.
func (e *Engine) Snapshot(key string) (rdb.Value, error) {
	switch v := e.peek(key).(type) {
	case *str:
		return rdb.Value{Kind: rdb.String, Str: string(v.bytes)}, nil
	case *list:
		return rdb.Value{Kind: rdb.List, Items: slices.Clone(v.Elements())}, nil
	case *set:
		return rdb.Value{Kind: rdb.Set, Items: slices.Clone(v.Names())}, nil
	case *hash:
		return exportHash(v), nil
	case *sortedSet:
		return exportSortedSet(v), nil
	case *stream.Stream:
		return rdb.Value{Kind: rdb.Stream, Stream: v.Clone()}, nil
	}
	return rdb.Value{}, ErrNoKey
}

func exportHash(h *hash) rdb.Value {
	v := rdb.Value{Kind: rdb.Hash}
	for name, f := range h.All() {
		v.Items = append(v.Items, name, f.text)
		if h.Due != 0 {
			v.Deadlines = append(v.Deadlines, f.deadline)
		}
	}
	return v
}

func exportSortedSet(z *sortedSet) rdb.Value {
	v := rdb.Value{Kind: rdb.ZSet}
	for _, m := range z.Members() {
		v.Members = append(v.Members, rdb.Member(m))
	}
	return v
}

// Install sets key to a copy of v, without an expiry time.
func (e *Engine) Install(key string, v rdb.Value) {
	e.Delete(key)
	e.entries[key] = &entry{value: e.importValue(v)}
	e.measure(key)
}

// CopyTo copies key, which must exist, to the key `target` of the engine dst, together with its expiry time.
func (e *Engine) CopyTo(dst *Engine, key, target string) {
	from := e.entries[key]
	dst.Delete(target)
	dst.entries[target] = &entry{value: cloneValue(from.value), deadline: from.deadline, usage: from.usage}
	dst.measure(target)
}

func (e *Engine) importValue(v rdb.Value) any {
	switch v.Kind {
	case rdb.List:
		return collection.NewList(slices.Clone(v.Items))
	case rdb.Set:
		return e.newSet(v.Items)
	case rdb.Hash:
		return e.importHash(v)
	case rdb.ZSet:
		members := make([]member, len(v.Members))
		for i, m := range v.Members {
			members[i] = member(m)
		}
		return e.newSortedSet(members)
	case rdb.Stream:
		return v.Stream.Clone()
	}
	return &str{bytes: []byte(v.Str)}
}

// cloneValue returns an independent value with the same encoding.
func cloneValue(value any) any {
	switch v := value.(type) {
	case *str:
		return &str{slices.Clone(v.bytes), v.edited, v.isFloat}
	case *list:
		return collection.NewList(slices.Clone(v.Elements()))
	case *set:
		return v.Clone()
	case *hash:
		return v.Clone()
	case *sortedSet:
		return v.Clone()
	}
	return value.(*stream.Stream).Clone()
}

func (e *Engine) importHash(v rdb.Value) *hash {
	h := newHash()
	for i := range len(v.Items) / 2 {
		f := field{text: v.Items[2*i+1]}
		if v.Deadlines != nil {
			f.deadline = v.Deadlines[i]
		}
		e.putField(h, v.Items[2*i], f)
	}
	return h
}
