package decode

import (
	"bytes"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// decodeStrings decodes an array or a set of bulk strings. For all other replies, ok is false.
//
// With `keep`, the last string is not copied if it is nearly the whole reply, as the element that BLPOP returns can be. It then
// keeps no more memory than a copy might, because the allocator rounds sizes up by as much as an eighth.
func decodeStrings(raw []byte, keep, share bool) (texts []string, ok bool) {
	nearlyAll := len(raw) - len(raw)/8
	kind, n, header := resp.ReadCollection(raw)
	if kind != resp.Array && kind != resp.Set {
		return nil, false
	}
	texts, raw = make([]string, n), raw[header:]
	for i := range texts {
		isAlone := keep && i == n-1 && len(raw) >= nearlyAll
		if texts[i], raw, ok = cutBulk(raw, share || isAlone); !ok {
			return nil, false
		}
	}
	return texts, true
}

// decodeScanPage decodes the reply to SCAN and its relatives: a cursor and an array of bulk strings. For all other
// replies, ok is false.
func decodeScanPage(raw []byte, share bool) (page []string, cursor uint64, ok bool) {
	kind, n, header := resp.ReadCollection(raw)
	if kind != resp.Array || n != 2 {
		return nil, 0, false
	}
	text, rest, _ := cutBulk(raw[header:], true)
	cursor, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, 0, false
	}
	page, ok = decodeStrings(rest, false, share)
	return page, cursor, ok
}

// decodeStringMap decodes a RESP3 map of bulk strings, or the equivalent RESP2 array. For all other replies, ok is
// false.
func decodeStringMap(raw []byte, share bool) (fields map[string]string, ok bool) {
	kind, n, header := resp.ReadCollection(raw)
	if kind == resp.Array && n%2 == 0 {
		n /= 2
	} else if kind != resp.Map {
		return nil, false
	}
	fields = make(map[string]string, n)
	if _, ok := cutNamedValues(raw[header:], n, share, func(name, value string) { fields[name] = value }); !ok {
		return nil, false
	}
	return fields, true
}

// cutNamedValues passes n pairs of strings to add, and returns the remaining bytes.
func cutNamedValues(raw []byte, n int, share bool, add func(name, value string)) (rest []byte, ok bool) {
	for range n {
		var name, value string
		if name, raw, ok = cutBulk(raw, share); ok {
			value, raw, ok = cutBulk(raw, share)
		}
		if !ok {
			return nil, false
		}
		add(name, value)
	}
	return raw, true
}

// decodeScored decodes members of a sorted set with their scores. RESP3 sends an array of pairs, and RESP2 sends a
// flat array. For all other replies, ok is false.
func decodeScored(raw []byte, share bool) (members []redis.Z, ok bool) {
	n, header, ok := resp.ReadArray(raw)
	if !ok {
		return nil, false
	}
	raw = raw[header:]
	pairHeader := []byte("*2\r\n")
	if !bytes.HasPrefix(raw, pairHeader) {
		if n%2 != 0 {
			return nil, false
		}
		pairHeader, n = nil, n/2
	}
	members = make([]redis.Z, n)
	for i := range members {
		if raw, ok = bytes.CutPrefix(raw, pairHeader); ok {
			members[i].Member, raw, ok = cutBulk(raw, share)
		}
		score, size := resp.ReadFloat(raw)
		if !ok || size == 0 {
			return nil, false
		}
		members[i].Score, raw = score, raw[size:]
	}
	return members, true
}

// cutBulk returns the bulk string at the start of raw, and the remaining bytes. The string is a copy, unless `share` is set.
func cutBulk(raw []byte, share bool) (text string, rest []byte, ok bool) {
	text, size := resp.ReadBulk(raw, share)
	return text, raw[size:], size > 0
}
