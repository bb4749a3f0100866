package decode

import (
	"bytes"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// decodeStreams decodes the reply to XREAD and XREADGROUP. RESP3 sends a map, and RESP2 an array of pairs. For all other
// replies, ok is false. That includes a reply with a deleted entry, or with the counters of the option CLAIM.
func decodeStreams(raw []byte) (streams []redis.XStream, ok bool) {
	kind, n, header := resp.ReadCollection(raw)
	if kind != resp.Array && kind != resp.Map {
		return nil, false
	}
	streams, raw = make([]redis.XStream, n), raw[header:]
	for i := range streams {
		if kind == resp.Array {
			if raw, ok = cutPairHeader(raw); !ok {
				return nil, false
			}
		}
		if streams[i].Stream, raw, ok = cutBulk(raw, false); ok {
			streams[i].Messages, raw, ok = cutEntries(raw)
		}
		if !ok {
			return nil, false
		}
	}
	return streams, true
}

// cutEntries returns the entries of one stream, and the remaining bytes.
func cutEntries(raw []byte) (entries []redis.XMessage, rest []byte, ok bool) {
	kind, n, header := resp.ReadCollection(raw)
	if kind != resp.Array {
		return nil, nil, false
	}
	entries, raw = make([]redis.XMessage, n), raw[header:]
	for i := range entries {
		if raw, ok = cutPairHeader(raw); !ok {
			return nil, nil, false
		}
		if entries[i].ID, raw, ok = cutBulk(raw, false); ok {
			entries[i].Values, raw, ok = cutFields(raw)
		}
		if !ok {
			return nil, nil, false
		}
	}
	return entries, raw, true
}

// cutFields returns the fields of one entry, and the remaining bytes.
func cutFields(raw []byte) (fields map[string]any, rest []byte, ok bool) {
	kind, n, header := resp.ReadCollection(raw)
	if kind != resp.Array || n%2 != 0 {
		return nil, nil, false
	}
	fields = make(map[string]any, n/2)
	rest, ok = cutNamedValues(raw[header:], n/2, false, func(name, value string) { fields[name] = value })
	return fields, rest, ok
}

func cutPairHeader(raw []byte) (rest []byte, ok bool) { return bytes.CutPrefix(raw, []byte("*2\r\n")) }
