package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
)

// ParsePayload decodes a DUMP payload. It validates the whole encoding, as Redis does with sanitize-dump-payload.
//
// If RESTORE would refuse the payload, the error is [ErrChecksum] or wraps [ErrFormat]. For an unsupported type, the
// error names the type and wraps [errors.ErrUnsupported].
//
// Memory use is proportional to len(p). The result shares no memory with p.
func ParsePayload(p []byte) (Value, error) { return ParseUpTo(p, version) }

// ParseUpTo is like ParsePayload, but accepts payloads with an RDB version up to maxVersion.
func ParseUpTo(p []byte, maxVersion uint16) (Value, error) {
	body, err := cutFooter(p, maxVersion)
	if err != nil {
		return Value{}, err
	}
	r := &reader{rest: body}
	v := r.value()
	if r.err == nil {
		r.end()
	}
	if r.err == nil {
		r.err = v.check()
	}
	if r.err != nil {
		return Value{}, r.err
	}
	return v, nil
}

// cutFooter checks the version and the checksum, and returns the bytes before them.
func cutFooter(p []byte, maxVersion uint16) (body []byte, err error) {
	if len(p) < footerSize {
		return nil, ErrChecksum
	}
	body, sum := p[:len(p)-footerSize], binary.LittleEndian.Uint64(p[len(p)-8:])
	if binary.LittleEndian.Uint16(p[len(body):]) > maxVersion || checksum(p[:len(p)-8]) != sum {
		return nil, ErrChecksum
	}
	return body, nil
}

func (r *reader) value() Value {
	typ := r.byte()
	if r.err != nil || typ == typeString {
		return Value{Kind: String, Str: r.str()}
	}
	d, ok := decoders[typ]
	switch {
	case typ == typeStream, typ == typeStream2, typ == typeStream3, typ == fileStream4, typ == fileStream5:
		return Value{Kind: Stream, Stream: r.stream(typ)}
	case typ == fileHashTTL, typ == fileHashListpackTTL, typ == fileValkeyHashTTL:
		return r.expiringHash(typ)
	case !ok:
		r.failType(typ)
		return Value{}
	case d.members != nil:
		return Value{Kind: d.kind, Members: d.members(r)}
	default:
		return Value{Kind: d.kind, Items: d.items(r)}
	}
}

func (r *reader) failType(typ byte) {
	if name, known := unsupportedTypes[typ]; known {
		r.err = fmt.Errorf("value of type %s (%d): %w", name, typ, errors.ErrUnsupported)
		return
	}
	r.fail("unknown type %d", typ)
}

func (r *reader) list() []string { return r.strings(r.count(1)) }

func (r *reader) pairs() []string { return r.strings(2 * r.count(2)) }

func (r *reader) strings(n int) []string {
	items := make([]string, 0, n)
	for range n {
		items = append(items, r.str())
		if r.err != nil {
			return nil
		}
	}
	return items
}

func (r *reader) binaryScores() []Member {
	return r.scores(1+8, func() float64 {
		return math.Float64frombits(uint64(r.int(8)))
	})
}

func (r *reader) textScores() []Member { return r.scores(1+1, r.textScore) }

// scores reads the members of a sorted set, using the given function to read each score. `size` is the minimum number
// of bytes per member.
func (r *reader) scores(size int, score func() float64) []Member {
	n := r.count(size)
	members := make([]Member, 0, n)
	for range n {
		members = append(members, Member{Name: r.str(), Score: score()})
		if r.err != nil {
			return nil
		}
	}
	return members
}

// textScore reads a score that is stored as decimal text. The first byte is the length of the
// text. Three values of this byte have a special meaning: infinity, minus infinity and NaN.
func (r *reader) textScore() float64 {
	switch n := r.byte(); n {
	case 255:
		return math.Inf(-1)
	case 254:
		return math.Inf(1)
	case 253:
		return math.NaN()
	default:
		return r.parseScore(string(r.take(uint64(n))))
	}
}

func (r *reader) parseScore(text string) float64 {
	score, err := strconv.ParseFloat(text, 64)
	if err != nil {
		r.fail("score is not a number")
	}
	return score
}

// packed returns a decoder for items that are packed into one string, such as a listpack. The decoder
// calls the parameter `read` to decode the contents of that string.
func packed(read func(*reader, []string) []string) func(*reader) []string {
	return func(r *reader) []string { return r.decodeInner(r.bytes(), nil, read) }
}

// packedScores returns a decoder for a sorted set that is packed into one string. Each member is followed by its score
// as decimal text.
func packedScores(read func(*reader, []string) []string) func(*reader) []Member {
	return func(r *reader) []Member {
		items := r.decodeInner(r.bytes(), nil, read)
		if len(items)%2 != 0 {
			r.fail("member without a score")
			return nil
		}
		members := make([]Member, 0, len(items)/2)
		for i := 0; i < len(items); i += 2 {
			members = append(members, Member{Name: items[i], Score: r.parseScore(items[i+1])})
		}
		return members
	}
}

// quicklist reads a list that is stored as several ziplists. A ziplist may be empty.
func (r *reader) quicklist() (items []string) {
	for range r.count(1) {
		items = r.decodeInner(r.bytes(), items, (*reader).ziplist)
		if r.err != nil {
			return nil
		}
	}
	return items
}

// quicklist2 reads a list that is stored as several nodes. Each node is either a listpack or a single large element.
// An empty listpack is allowed, but an empty large element is an error.
func (r *reader) quicklist2() (items []string) {
	const plainNode, packedNode = 1, 2
	for range r.count(2) {
		switch container := r.length(); container {
		case plainNode:
			items = append(items, r.plain())
		case packedNode:
			items = r.decodeInner(r.bytes(), items, (*reader).listpack)
		default:
			r.fail("node of kind %d", container)
		}
		if r.err != nil {
			return nil
		}
	}
	return items
}

func (r *reader) plain() string {
	s := r.str()
	if s == "" {
		r.fail("empty node")
	}
	return s
}
