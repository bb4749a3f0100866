package cache

import (
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/slotmap"
)

// maxNameBytes is a size limit for cacheable reads. It applies to the key, and separately to the other arguments.
const maxNameBytes = 4 << 10

// Answers reports whether a command is cacheable. A command is cacheable if its reply depends only on its arguments
// and on the value of the key in args[1]. The reply must not depend on time or randomness. MGET is the only cacheable
// command with several keys.
func Answers(info *command.Info, args []any) bool {
	switch info.Name {
	case "get", "exists":
		return len(args) == 2
	case "mget", "getrange", "substr", "strlen", "type",
		"bitcount", "bitfield_ro", "bitpos", "getbit",
		"hexists", "hget", "hgetall", "hkeys", "hlen", "hmget", "hstrlen", "hvals",
		"lindex", "llen", "lpos", "lrange",
		"scard", "sismember", "smembers", "smismember",
		"zcard", "zcount", "zlexcount", "zmscore", "zrange", "zrangebylex", "zrangebyscore", "zrank",
		"zrevrange", "zrevrangebylex", "zrevrangebyscore", "zrevrank", "zscore",
		"geodist", "geohash", "geopos", "georadius_ro", "georadiusbymember_ro", "geosearch",
		"xlen", "xrange", "xrevrange":
		return len(args) >= max(info.Arity, -info.Arity)
	}
	return false
}

// appendVariant appends the command name and the arguments after the key to dst. This "variant" distinguishes
// different reads of the same key. It is empty for GET and MGET.
func appendVariant(dst []byte, name string, args []any) (variant []byte, ok bool) {
	if name == "get" || name == "mget" {
		return dst, true
	}
	dst, err := resp.AppendRequest(append(dst, name...), args[2:])
	return dst, err == nil && len(dst) <= maxNameBytes
}

// appendArgs parses the first RESP request in raw, appends its arguments to dst, and returns the rest of raw. The
// arguments point into raw.
func appendArgs(dst []string, raw []byte) (args []string, rest []byte) {
	n, at, ok := resp.ReadArray(raw)
	if !ok {
		return dst, nil
	}
	for range n {
		arg := resp.ReadValue(raw[at:])
		dst, at = append(dst, arg.Text(true)), at+arg.Size
	}
	return dst, raw[at:]
}

// Wrote tells the cache that this client has sent the command in args. It removes the entries that the command may
// have made stale. If the command's slot is unknown, pass a negative number.
//
// Call Wrote only after the reply has arrived, or after the caller has stopped waiting for it.
func (s *Store) Wrote(args []any, slot int) {
	info, known := command.LookupArgs(args)
	switch {
	case !known || info.Name == "exec" || info.Name == "debug":
		s.wroteUnknownKeys(slot)
		return
	case info.Name == "swapdb": // Redis sends no invalidations for SWAPDB, so drop all entries
		s.dropSlots([]slotmap.Move{{Last: hashtag.Slots - 1}})
	case info.Name == "watch": // drop the watched keys: a cached value may be outdated, and EXEC would not detect that
		for _, key := range args[1:] {
			s.invalidate(command.Text(key), nil)
		}
	case info.Flags&command.ReadOnly != 0 || info.Flags&(command.Write|command.Opaque) == 0:
		return
	case info.Key > 0 && info.Key < len(args):
		s.invalidate(command.Text(args[info.Key]), nil)
	default:
		// The error can be ignored. AppendKeys fails only if the command is malformed. The node rejects such a command
		// too, so nothing was written.
		keys, _ := info.AppendKeys(nil, args)
		for _, at := range keys {
			s.invalidate(command.Text(args[at]), nil)
		}
		if len(keys) == 0 {
			s.wroteUnknownKeys(-1)
		}
	}
	if info.Flags&command.Opaque != 0 && !scripts.IsOwnWrite(args) { // another script may write keys that it has not declared
		s.wroteUnknownKeys(slot)
	}
}

// WroteEncoded is like Wrote, but takes any number of requests that are already encoded in the wire format.
func (s *Store) WroteEncoded(requests []byte) {
	var texts []string
	var args []any
	for len(requests) > 0 {
		texts, requests = appendArgs(texts[:0], requests)
		args = args[:0]
		for _, text := range texts {
			args = append(args, text)
		}
		s.Wrote(args, -1)
	}
}
