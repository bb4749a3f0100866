package rdb

import (
	"errors"
	"fmt"
)

// Additional value types. A FileReader skips over these values without decoding them.
const (
	fileModule          = 7
	fileStream1         = 15
	fileStream2         = 19 // Redis 7.0
	fileStream3         = 21 // Redis 7.2
	fileValkeyHashTTL   = 22 // Valkey 9.0
	fileHashTTL         = 24 // Redis 7.4
	fileHashListpackTTL = 25 // Redis 7.4
	fileStream4         = 26 // Redis 8.6
	fileStream5         = 27 // Redis 8.8
	fileArray           = 28 // Redis 8.8
)

// knownType reports whether skipValue can read a type. The numbers above 21 mean different things in Redis and Valkey.
func knownType(typ byte, valkey bool) bool {
	switch {
	case typ <= fileStream3:
		return typ != 6 && typ != 8 // 6 is a value of a module that only the module can read; 8 was never used
	case valkey:
		return typ == fileValkeyHashTTL
	}
	return typ >= fileHashTTL && typ <= fileArray
}

// skipValue reads to the end of a value, whose type must be known.
func (in *fileInput) skipValue(typ byte) {
	switch typ {
	case typeString, typeHashZipmap, typeListZiplist, typeSetIntset, typeZSetZiplist, typeHashZiplist,
		typeHashListpack, typeZSetListpack, typeSetListpack:
		in.skipString()
	case typeList, typeSet, typeListQuicklist:
		in.repeat(in.skipString)
	case typeHash:
		in.repeat(in.skipPair)
	case typeZSet:
		in.repeat(func() { in.skipString(); in.take(8) })
	case typeZSetText:
		in.repeat(func() {
			in.skipString()
			if n := in.uint(1); n < 253 { // the lengths 253 to 255 stand for NaN, +Inf and -Inf
				in.take(n)
			}
		})
	case typeListQuicklist2:
		in.repeat(func() { in.length(); in.skipString() })
	case fileModule:
		in.skipModule()
	case fileStream1, fileStream2, fileStream3:
		in.skipStream(typ)
	case fileStream4, fileStream5:
		in.skipStream(typ)
		in.skipProducers()
	case fileValkeyHashTTL:
		in.repeat(func() { in.skipPair(); in.take(8) })
	case fileHashTTL:
		in.take(8) // earliest expiry
		in.repeat(func() { in.length(); in.skipPair() })
	case fileHashListpackTTL:
		in.take(8)
		in.skipString()
	case fileArray:
		in.skipArray()
	}
}

// skipArray skips the number of elements, the optional position of ARINSERT, and the elements. Each element has an
// index, a tag and a value.
func (in *fileInput) skipArray() {
	n := in.length()
	if in.length() != 0 {
		in.length()
	}
	for ; n > 0 && in.err == nil; n-- {
		in.length()
		switch tag := in.length(); tag {
		case 0, 3: // long and short strings
			in.skipString()
		case 1, 2: // integers and doubles
			in.take(8)
		default:
			in.fail(fmt.Errorf("element of an array with the tag %d: %w", tag, errors.ErrUnsupported))
		}
	}
}

func (in *fileInput) skipPair() {
	in.skipString()
	in.skipString()
}

func (in *fileInput) skipStream(typ byte) {
	in.repeat(in.skipPair) // each listpack: the ID of its first entry, and the listpack itself
	in.skipLengths(3)      // number of entries, and the last ID (two numbers)
	if typ >= fileStream2 {
		in.skipLengths(5) // first ID and greatest deleted ID (two numbers each), and the number of entries ever added
	}
	in.repeat(func() { in.skipGroup(typ) })
}

func (in *fileInput) skipGroup(typ byte) {
	const idSize, timeSize = 16, 8
	in.skipString()
	in.skipLengths(2) // last delivered ID
	if typ >= fileStream2 {
		in.length() // number of entries that the group has read
	}
	in.repeat(func() { in.take(idSize + timeSize); in.length() }) // pending entries
	in.repeat(func() {
		in.skipString() // name of a consumer
		in.take(timeSize)
		if typ >= fileStream3 {
			in.take(timeSize)
		}
		in.repeat(func() { in.take(idSize) })
	})
	if typ >= fileStream5 {
		in.repeat(func() { in.take(idSize) }) // pending entries that XNACK has released
	}
}

// skipProducers skips the data that a stream keeps for XADD IDMP, the option that detects duplicate entries.
func (in *fileInput) skipProducers() {
	in.skipLengths(2) // two settings: how long idempotency IDs are kept, and how many
	in.repeat(func() {
		in.seen.producers++
		in.skipString()
		in.repeat(func() { in.skipString(); in.skipLengths(2) })
	})
	in.skipLengths(2) // two counters: idempotency IDs that were added, and duplicates that were detected
}

// skipModule reads the ID of a module and its fields. A tag precedes each field, and the tag 0 ends the list.
func (in *fileInput) skipModule() {
	in.length()
	for tag := in.length(); tag != 0; tag = in.length() {
		switch tag {
		case 1, 2: // integers
			in.length()
		case 3: // float
			in.take(4)
		case 4: // double
			in.take(8)
		case 5:
			in.skipString()
		default:
			in.fail(fmt.Errorf("%w: field of a module has the tag %d", ErrFormat, tag))
		}
	}
}
