package engine

import (
	"encoding/hex"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/sha"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

// A digest is the checksum that DEBUG DIGEST returns. It is computed as in Redis, so tools can compare data between
// embedded nodes and real servers.
type digest [sha.Size]byte

// add mixes text into the digest. The result does not depend on the order of the calls.
func (d *digest) add(text string) {
	for i, b := range sha.Sum([]byte(text)) {
		d[i] ^= b
	}
}

// then returns a copy of the digest with the texts mixed in. The result depends on the order of the
// texts, which is not the case with digest.add.
func (d digest) then(texts ...string) digest {
	for _, text := range texts {
		d.add(text)
		d = sha.Sum(d[:])
	}
	return d
}

func (d digest) raw() string { return string(d[:]) }

// Digest returns the checksum of all keys and values.
func (e *Engine) Digest() string {
	var all digest
	if len(e.entries) > 0 {
		all = all.then("\x00\x00\x00\x00") // the number of the database
	}
	for key := range e.entries {
		all.add(e.withValue(digest{}.then(key), key).raw())
	}
	return hex.EncodeToString(all[:])
}

// DigestValue returns the checksum of the value of one key.
func (e *Engine) DigestValue(key string) string {
	var d digest
	if e.exists(key) {
		d = e.withValue(d, key)
	}
	return hex.EncodeToString(d[:])
}

var typeNumbers = map[string]byte{"string": 0, "list": 1, "set": 2, "zset": 3, "hash": 4, "stream": 6}

func (e *Engine) withValue(d digest, key string) digest {
	d = d.then(string([]byte{0, 0, 0, typeNumbers[e.Type(key)]}))
	switch v := e.peek(key).(type) {
	case *str:
		d = d.then(string(v.bytes))
	case *list:
		d = d.then(v.Elements()...)
	case *set:
		for _, name := range v.Names() {
			d.add(name)
		}
	case *sortedSet:
		for name, score := range v.Scores().All() {
			d.add(digest{}.then(name, e.scoreText(score)).raw())
		}
	case *hash:
		for name, f := range v.All() {
			one := digest{}.then(name, f.text)
			if f.deadline != 0 && e.Version.Kind == dialect.KindRedis {
				one.add("!!hexpire!!")
			}
			d.add(one.raw())
		}
	case *stream.Stream:
		for _, added := range v.Range(stream.ID{}, stream.MaxID, 0) {
			d = d.then(strings.Replace(added.ID.String(), "-", ".", 1)).then(added.Pairs...)
		}
	}
	if e.deadline(key) != 0 {
		d.add("!!expire!!")
	}
	return d
}
