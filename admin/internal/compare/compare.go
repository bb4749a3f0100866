// Package compare decides whether two copies of a key have the same value. Equal values can have different DUMP
// payloads, because encodings and the order in hash tables differ between servers.
package compare

import (
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// A Reader runs a pipeline on the server that holds one of the two copies of the keys.
type Reader func(cmds ...link.Cmd) ([]link.Reply, error)

// Do runs one command.
func (r Reader) Do(args ...any) (link.Reply, error) {
	replies, err := r(args)
	if err != nil {
		return link.Reply{}, err
	}
	return replies[0], nil
}

// Equal reports for each key whether the servers behind a and b have the same value. It ignores the time to live of the
// keys. It needs a few pipelines for each type, however many keys there are.
//
// The two sides are read at different moments. So one of them may lack a field of a hash that has expired, or does so
// within `margin`, which also covers the difference between the clocks.
func Equal(keys []string, a, b Reader, margin time.Duration) ([]bool, error) {
	first, err := contents(keys, a)
	if err != nil {
		return nil, err
	}
	second, err := contents(keys, b)
	if err != nil {
		return nil, err
	}
	equal, horizon := make([]bool, len(keys)), time.Now().Add(margin).UnixMilli()
	for i, key := range keys {
		x, y := first.hashes[key], second.hashes[key]
		equal[i] = reflect.DeepEqual(first.parts[key], second.parts[key]) && x.isIn(y, horizon) && y.isIn(x, horizon)
	}
	return equal, nil
}

// A hash has the fields of a key by their names. A key that does not exist is an empty hash.
type hash map[string]field

type field struct {
	value     string
	expiresAt int64 // in Unix milliseconds; 0 if the field does not expire
}

// isIn reports whether the other hash has all fields of h, except for those that it lacks and that expire by the horizon.
func (h hash) isIn(other hash, horizon int64) bool {
	for name, own := range h {
		counterpart, found := other[name]
		expiring := own.expiresAt != 0 && own.expiresAt <= horizon
		if found && counterpart != own || !found && !expiring {
			return false
		}
	}
	return true
}

// A batch reads the values of keys, in a form that is the same on every server. After an error it sends nothing more,
// and all replies are empty.
type batch struct {
	reader Reader
	parts  map[string][]any // what was read of each key, unless it is a hash
	hashes map[string]hash
	err    error
}

// contents reads the type and the value of each key.
func contents(keys []string, reader Reader) (*batch, error) {
	b := &batch{reader: reader, parts: map[string][]any{}, hashes: map[string]hash{}}
	byKind := map[string][]string{}
	keys = slices.Compact(slices.Sorted(slices.Values(keys))) // a scan can return a key twice
	for key, kind := range b.each(keys, "TYPE") {
		byKind[kind.Text] = append(byKind[kind.Text], key)
		if kind.Text != "hash" && kind.Text != "none" {
			b.add(key, kind.Text)
		}
	}
	for kind, keys := range byKind {
		b.readValues(kind, keys)
	}
	return b, b.err
}

func (b *batch) add(key string, parts ...any) { b.parts[key] = append(b.parts[key], parts...) }

func (b *batch) run(cmds []link.Cmd) (replies []link.Reply) {
	if b.err == nil && len(cmds) > 0 {
		replies, b.err = b.reader(cmds...)
	}
	if b.err != nil {
		return make([]link.Reply, len(cmds))
	}
	return replies
}

// each runs a command for each key, and returns the replies by key. The arguments follow the key.
func (b *batch) each(keys []string, command string, args ...any) map[string]link.Reply {
	return b.eachBuilt(keys, func(key string) link.Cmd { return append(link.Cmd{command, key}, args...) })
}

func (b *batch) eachBuilt(keys []string, build func(key string) link.Cmd) map[string]link.Reply {
	cmds := make([]link.Cmd, len(keys))
	for i, key := range keys {
		cmds[i] = build(key)
	}
	replies := make(map[string]link.Reply, len(keys))
	for i, reply := range b.run(cmds) {
		replies[keys[i]] = reply
	}
	return replies
}

func (b *batch) readValues(kind string, keys []string) {
	switch kind {
	case "none":
	case "string":
		for key, value := range b.each(keys, "GET") {
			b.add(key, value)
		}
	case "list":
		for key, elements := range b.each(keys, "LRANGE", 0, -1) {
			b.add(key, elements)
		}
	case "set":
		for key, members := range b.each(keys, "SMEMBERS") {
			b.add(key, slices.Sorted(slices.Values(members.Strings())))
		}
	case "zset":
		for key, members := range b.each(keys, "ZRANGE", 0, -1, "WITHSCORES") {
			scores := map[string]float64{}
			for name, score := range pairs(members) {
				scores[name], _ = strconv.ParseFloat(score, 64)
			}
			b.add(key, scores)
		}
	case "hash":
		b.readHashes(keys)
	case "stream":
		b.readStreams(keys)
	case "vectorset":
		b.readVectorSets(keys)
	default:
		for key, dump := range b.each(keys, "DUMP") {
			payload := []byte(dump.Text)
			rdb.LowerVersion(payload)
			b.add(key, payload)
		}
	}
}

// readHashes reads the fields, and the expiry times of those that expire.
func (b *batch) readHashes(keys []string) {
	names := map[string][]string{}
	for key, reply := range b.each(keys, "HGETALL") {
		fields := pairs(reply)
		b.hashes[key] = hash{}
		for name, value := range fields {
			b.hashes[key][name] = field{value: value}
		}
		if len(fields) > 0 {
			names[key] = slices.Sorted(maps.Keys(fields))
		}
	}
	if b.err != nil {
		return
	}
	expiries := b.eachBuilt(slices.Collect(maps.Keys(names)), func(key string) link.Cmd {
		cmd := link.Cmd{"HPEXPIRETIME", key, "FIELDS", len(names[key])}
		for _, name := range names[key] {
			cmd = append(cmd, name)
		}
		return cmd
	})
	if b.err != nil && strings.Contains(b.err.Error(), "unknown command") { // no field expires on this server
		b.err = nil
	}
	for key, times := range expiries {
		for i, at := range times.List {
			const gone = -2
			if name := names[key][i]; at.Int == gone {
				delete(b.hashes[key], name)
			} else if at.Int > 0 {
				b.hashes[key][name] = field{b.hashes[key][name].value, at.Int}
			}
		}
	}
}

func (b *batch) readStreams(keys []string) {
	entries := b.each(keys, "XRANGE", "-", "+")
	infos := b.eachBuilt(keys, func(key string) link.Cmd { return link.Cmd{"XINFO", "STREAM", key} })
	groups := b.eachBuilt(keys, func(key string) link.Cmd { return link.Cmd{"XINFO", "GROUPS", key} })
	var cmds []link.Cmd
	for _, key := range keys {
		b.add(key, entries[key], infos[key].Field("last-generated-id"))
		for _, group := range groups[key].List {
			b.add(key, group.Field("name"), group.Field("consumers"), group.Field("last-delivered-id"))
			cmds = append(cmds, link.Cmd{"XPENDING", key, group.Field("name").Text, "-", "+", math.MaxInt32})
		}
	}
	for i, pending := range b.run(cmds) {
		for _, entry := range pending.List {
			if len(entry.List) > 2 {
				entry.List[2].Int = 0 // leave the idle time out of the comparison
			}
		}
		b.add(cmds[i][1].(string), pending)
	}
}

// readVectorSets reads the settings and the elements. It leaves out the links between the elements, which a server
// orders anew when it loads the set.
func (b *batch) readVectorSets(keys []string) {
	infos := b.each(keys, "VINFO")
	elements := b.eachBuilt(keys, func(key string) link.Cmd {
		return link.Cmd{"VRANDMEMBER", key, infos[key].Field("size").Int + 1} // more than the size, so that the reply has all elements
	})
	var cmds []link.Cmd
	for _, key := range keys {
		info, names := infos[key], slices.Sorted(slices.Values(elements[key].Strings()))
		b.add(key, info.Field("quant-type"), info.Field("vector-dim"), info.Field("projection-input-dim"), info.Field("hnsw-m"), names)
		for _, name := range names {
			cmds = append(cmds, link.Cmd{"VEMB", key, name, "RAW"}, link.Cmd{"VGETATTR", key, name})
		}
	}
	for some := range slices.Chunk(cmds, 256) {
		for i, reply := range b.run(some) {
			b.add(some[i][1].(string), reply)
		}
	}
}

func pairs(reply link.Reply) map[string]string {
	values := map[string]string{}
	for i := 0; i+1 < len(reply.List); i += 2 {
		values[reply.List[i].Text] = reply.List[i+1].Text
	}
	return values
}
