package rdb

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// ErrFileChecksum means that the contents of an RDB file do not match its checksum.
var ErrFileChecksum = errors.New("the checksum of the RDB file is wrong")

// The first byte of each record of a file is one of these codes, or the type of a value.
const (
	recordSlotImport = 243 // only in Valkey
	recordSlotInfo   = 244
	recordModuleData = 247
	recordIdle       = 248
	recordFrequency  = 249
	recordAux        = 250
	recordResize     = 251
	recordExpiryMS   = 252
	recordExpiry     = 253
	recordSelect     = 254
	recordEnd        = 255
)

// A FileKey is a key of an RDB file.
type FileKey struct {
	DB        int
	Name      string
	ExpiresAt int64  // Unix time in milliseconds; 0 if the key does not expire
	Type      byte   // the first byte of Payload; a FileReader sets it even with NoValues
	Payload   []byte // the value in the format of RESTORE; the caller owns these bytes
}

// HasExpiringFields reports whether the key is a hash whose fields can expire. Such a key disappears when its last
// field expires.
func (k FileKey) HasExpiringFields() bool {
	return k.Type >= fileValkeyHashTTL && k.Type <= fileHashListpackTTL
}

// A FileReader splits an RDB file into keys. It holds one key in memory at a time, and does not decode the values.
// It supports Redis up to 8.8 and Valkey up to 9.1. Newer files work too, up to their first new type.
//
// The exported fields are complete when Next has returned io.EOF.
type FileReader struct {
	Version    int               // version of the file format
	Aux        map[string]string // auxiliary fields, such as "repl-offset"
	Libraries  []string          // source code of the libraries of functions
	ModuleData bool              // modules have stored data that belongs to no key; the reader skips it

	in   fileInput
	db   int
	keep Parts
}

// Parts says which parts of a file a FileReader returns. It needs no memory for the others.
type Parts int

const (
	Everything Parts = iota
	NoValues         // FileKey.Payload is nil
	Nothing          // the reader only checks the file: all names and texts are empty too
)

// Keep selects the parts that the reader returns. The default is Everything.
func (f *FileReader) Keep(parts Parts) { f.keep = parts }

// BeforeLarge makes the reader call `check` for each record of which it is about to hold more than 16 MiB. A damaged length
// can make the rest of a file look like one value, so `check` should read the file with [Nothing]. Next returns its error.
func (f *FileReader) BeforeLarge(check func() error) { f.in.large = check }

// SkipChecksum is for a caller that proves in another way that the file is intact.
func (f *FileReader) SkipChecksum() { f.in.unchecked = true }

// NewFileReader returns a reader for the file in src. The reader stops exactly at the end of the RDB file. So if a
// replication stream follows the file, the caller can read that stream from src.
func NewFileReader(src *bufio.Reader) *FileReader {
	f := &FileReader{Aux: map[string]string{}, in: fileInput{src: src}}
	header := string(f.in.take(9))
	digits, known := strings.CutPrefix(header, "REDIS")
	if !known {
		digits, f.in.valkey = strings.CutPrefix(header, "VALKEY")
	}
	f.Version, _ = strconv.Atoi(digits)
	if f.Version < 1 || (!known && !f.in.valkey) {
		f.in.fail(fmt.Errorf("%w: not an RDB file, it begins with %q", ErrFormat, header))
	}
	return f
}

// Next returns the next key. After the last key, it verifies the checksum and returns io.EOF. The checksum covers the
// whole file, so the keys are known to be intact only after io.EOF.
//
// Errors other than io.EOF wrap [ErrFileChecksum], [ErrFormat], [errors.ErrUnsupported], [io.ErrUnexpectedEOF] or the
// error of the underlying reader.
func (f *FileReader) Next() (FileKey, error) {
	var key FileKey
	for in := &f.in; in.err == nil; {
		in.beginRecord()
		in.skipping = f.keep == Nothing
		code := byte(in.byte())
		if f.metadata(code, &key) {
			continue
		}
		if !knownType(code, in.valkey) {
			in.fail(fmt.Errorf("value of type %d: %w", code, errors.ErrUnsupported))
		}
		key.DB, key.Type, key.Name = f.db, code, in.text()
		start := len(in.record())
		in.skipping = f.keep != Everything
		in.skipValue(code)
		if in.err != nil {
			break
		}
		if f.keep == Everything {
			key.Payload = f.payload(code, in.record()[start:])
		}
		return key, nil
	}
	return FileKey{}, f.in.err
}

// SkipRest reads the rest of a file after Next has returned [errors.ErrUnsupported], and verifies the checksum. Like
// Next, it returns io.EOF if the file is intact. The file must end where the underlying reader ends.
func (f *FileReader) SkipRest() error {
	const trailer = 1 + 8 // recordEnd and the checksum
	in := &f.in
	in.err, in.skipping = nil, true
	for in.fill() {
		in.pos = max(in.pos, len(in.buf)-trailer)
	}
	if in.uint(1) != recordEnd {
		in.fail(io.ErrUnexpectedEOF)
	}
	f.end()
	return in.err
}

// metadata reads a metadata record, whose first byte is `code`. It returns false if that byte starts a key instead.
func (f *FileReader) metadata(code byte, next *FileKey) bool {
	switch in := &f.in; code {
	case recordExpiryMS:
		next.ExpiresAt = max(1, int64(in.uint(8)))
	case recordExpiry:
		next.ExpiresAt = max(1, int64(in.uint(4))*1000)
	case recordSelect:
		f.db = int(in.length())
	case recordAux:
		name := in.text()
		f.Aux[name] = in.text()
	case typeLibrary:
		if source := in.text(); source != "" {
			f.Libraries = append(f.Libraries, source)
		}
	case recordFrequency:
		in.take(1)
	case recordIdle:
		in.skipLengths(1)
	case recordResize:
		in.skipLengths(2)
	case recordSlotInfo:
		in.skipLengths(3)
	case recordModuleData:
		f.ModuleData, in.skipping = true, true
		in.skipModule()
	case recordSlotImport:
		if !in.valkey {
			in.fail(fmt.Errorf("key with metadata of a module: %w", errors.ErrUnsupported))
		}
		in.skipString()
		in.repeat(func() { in.skipLengths(2) })
	case recordEnd:
		f.end()
	default:
		return false
	}
	return true
}

// end verifies the checksum at the end of the file. Files before version 5 have no checksum, and a server
// with "rdbchecksum no" writes 0 in its place.
func (f *FileReader) end() {
	f.in.beginRecord()
	f.in.compact()
	if f.Version >= 5 {
		if sum := f.in.uint(8); sum != 0 && sum != f.in.sum && !f.in.unchecked {
			f.in.fail(ErrFileChecksum)
		}
	}
	if f.in.err == nil {
		f.in.stop(io.EOF)
	}
}

func (f *FileReader) payload(typ byte, value []byte) []byte {
	p := append(append(make([]byte, 0, 1+len(value)+footerSize), typ), value...)
	return sealPayload(p, uint16(f.Version))
}

// LowerVersion changes a DUMP payload in place, so that older servers accept it too. It sets the version number to the
// oldest one that supports the value's encoding. A damaged payload stays unchanged.
//
// Payloads from a [FileReader] already have the lowered version.
func LowerVersion(p []byte) {
	if n := len(p); n > footerSize && checksum(p[:n-8]) == binary.LittleEndian.Uint64(p[n-8:]) {
		sealPayload(p[:n-footerSize], binary.LittleEndian.Uint16(p[n-footerSize:]))
	}
}

// sealPayload turns an encoded value into a DUMP payload by appending an RDB version and a checksum.
//
// `written` is the RDB version of the server that wrote the value. If an older version already supports the value's
// encoding, sealPayload uses the older version, so that older servers accept the payload.
func sealPayload(body []byte, written uint16) []byte {
	switch typ := body[0]; {
	case typ < typeHashListpack:
		written = min(written, 9)
	case typ < typeSetListpack:
		written = min(written, 10)
	case typ <= fileStream3:
		written = min(written, 11)
	case Format(written) >= firstValkey:
		if typ == fileValkeyHashTTL {
			written = uint16(firstValkey)
		}
	case typ <= fileHashListpackTTL:
		written = min(written, 12)
	case typ == fileStream4:
		written = min(written, 13)
	case typ <= fileArray:
		written = min(written, 14)
	}
	body = binary.LittleEndian.AppendUint16(body, written)
	return binary.LittleEndian.AppendUint64(body, checksum(body))
}
