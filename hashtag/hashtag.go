// Package hashtag computes the hash slot of a key in a Redis Cluster, and finds a short hash tag for a slot.
//
// Keys with the same hash tag, such as user:{42}:name and user:{42}:mail, are in the same slot, so one command can use
// all of them. They also stay on one node, so use a tag for one user or order, never for a whole table.
//
// Keys are bytes in any encoding. Every function is safe for concurrent use. No function allocates memory, except the
// first call of [ForSlot].
package hashtag

import (
	"strings"
	"unsafe"
)

// Slots is the number of hash slots in a cluster. Slots are numbered from 0.
const Slots = 16384

// Slot returns the slot of key. The slot of the empty key is 0.
//
// The slot is CRC16(key) mod [Slots]. If the key has a hash tag, only the tag is hashed. A hash tag is the text between
// the first '{' and the first '}' after it, if this text is not empty:
//
//	user:{42}:name    hashed as "42"
//	{}user:42         empty tag: the whole key is hashed
//	user:{{42}}       hashed as "{42"
func Slot(key string) uint16 { return crc16(Extract(key)) % Slots }

// SlotBytes does the same as [Slot] for a key in bytes. It neither keeps nor changes the key.
func SlotBytes(key []byte) uint16 { return Slot(unsafe.String(unsafe.SliceData(key), len(key))) }

// Extract returns the part of key that is hashed. This is the tag without its braces, or the whole key if there is no
// tag.
func Extract(key string) string {
	open := strings.IndexByte(key, '{')
	if open < 0 {
		return key
	}
	inner := key[open+1:]
	if end := strings.IndexByte(inner, '}'); end > 0 {
		return inner[:end]
	}
	return key
}

// Same reports whether all keys are in one slot, so that one command may use all of them. Without keys, and for a
// single key, the result is true.
func Same(keys ...string) bool {
	for i := 1; i < len(keys); i++ {
		if Slot(keys[i]) != Slot(keys[0]) {
			return false
		}
	}
	return true
}
