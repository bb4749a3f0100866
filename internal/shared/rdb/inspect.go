package rdb

import (
	"bytes"
	"math"
	"reflect"
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

// walk passes over the value of a payload without decoding it.
func walk(p []byte) contents {
	if len(p) <= footerSize || !knownType(p[0], PayloadFormat(p) >= firstValkey) {
		return contents{}
	}
	in := fileInput{buf: p[1:], skipping: true}
	in.skipValue(p[0])
	return in.seen
}

// Footprint estimates the bytes that a server needs to receive a payload and to hold its value. The length of a payload
// does not show that: its strings are compressed, and each element needs pointers. For large values of each type, Redis 7.0
// and 8.8 and Valkey 9.1 were measured to need between a third and nine tenths of `likely`.
//
// The result `worst` is for a server that unpacks listpacks and intsets, because its limits for these encodings are
// lower than those of the writer.
func Footprint(p []byte) (likely, worst int64) {
	perString := uint64(64) // an entry of a hash table
	unpacking := int64(32)  // a member of an intset has 2 bytes
	switch {
	case len(p) == 0:
	case p[0] == typeString:
		unpacking = 2 // only for the buffers of replication
	case p[0] == typeHash:
		perString = 32 // a field and its value share an entry
	case p[0] == typeZSet || p[0] == typeZSetText:
		perString = 128 // and a node of a skip list
	}
	seen := walk(p)
	likely = int64(len(p)) + int64(seen.bytes+seen.bytes/4+seen.strings*perString) // the allocator rounds up by at most a quarter
	return likely, likely * unpacking
}

// HasProducers reports whether the payload is a stream that remembers IDs for XADD IDMP.
func HasProducers(p []byte) bool { return walk(p).producers > 0 }

// Equal reports whether two payloads have the same value, in whatever encodings. It ignores the hash fields that expire
// before the Unix time `horizon`, in ms. The result `known` is false if the payloads differ, and cannot be decoded.
func Equal(a, b []byte, horizon int64) (equal, known bool) {
	if len(a) > footerSize && len(b) > footerSize && bytes.Equal(a[:len(a)-footerSize], b[:len(b)-footerSize]) {
		return true, true
	}
	first, errFirst := ParseUpTo(a, math.MaxUint16)
	second, errSecond := ParseUpTo(b, math.MaxUint16)
	if errFirst != nil || errSecond != nil {
		return false, false
	}
	return first.Kind == second.Kind && reflect.DeepEqual(first.canonical(horizon), second.canonical(horizon)), true
}

// canonical returns the value in a form that does not depend on its encoding.
func (v Value) canonical(horizon int64) any {
	switch v.Kind {
	case String:
		return v.Str
	case List:
		return v.Items
	case Set:
		return slices.Sorted(slices.Values(v.Items))
	case Hash:
		fields := map[string]string{}
		for i := range len(v.Items) / 2 {
			if v.Deadlines == nil || v.Deadlines[i] == 0 || v.Deadlines[i] >= horizon {
				fields[v.Items[2*i]] = v.Items[2*i+1]
			}
		}
		return fields
	case ZSet:
		scores := map[string]float64{}
		for _, m := range v.Members {
			scores[m.Name] = m.Score
		}
		return scores
	}
	parts := []any{v.Stream.LastID, v.Stream.Range(stream.ID{}, stream.MaxID, 0)}
	for _, g := range v.Stream.Groups {
		parts = append(parts, g.Name, g.LastID, g.Pending)
	}
	return parts
}
