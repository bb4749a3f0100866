// Package archive writes and reads backups. A backup is a directory with one RDB file for each shard, and a manifest.
// The manifest is written last, so a directory without one is an unfinished backup.
//
// Users keep backups for years. A change may add fields to the manifest. Any other change needs a new format version,
// and the old versions must stay readable.
package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The versions of the format. A backup gets the lowest one that describes it, so that older releases can read it.
const (
	plainFormat      = 1
	compressedFormat = 2 // the files are compressed with gzip
)

const (
	gzipSuffix   = ".gz"
	manifestName = "manifest.json"
	partSuffix   = ".part"
)

// ErrInvalid means that a backup is unfinished or damaged.
var ErrInvalid = errors.New("invalid backup")

// A Manifest describes a backup.
type Manifest struct {
	ID       string    `json:"-"` // the checksum of the manifest
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished"`
	Shards   []Shard   `json:"shards"`
	Nodes    []string  `json:"nodes,omitempty"` // the IDs of all nodes of the cluster

	EmptySlots []uint16 `json:"-"` // for plain files: see unlikelyGaps
	Doubts     []string `json:"-"` // for a backup of redis-cli: signs that it lacks keys
}

// A Shard describes the backup file of one shard.
type Shard struct {
	File  string `json:"file"`
	Slots string `json:"slots"`
	Contents

	Server        string `json:"server"`
	MasterID      string `json:"master_id"`
	SourceID      string `json:"source_id"`
	Epoch         uint64 `json:"epoch"`
	ReplicationID string `json:"replication_id"`
	Offset        int64  `json:"offset"`

	AppendOnly string    `json:"-"` // for a plain file: an append-only file beside it
	appended   time.Time // when that was last written; zero if the caller has named the RDB file itself
	list       string    // in a backup of redis-cli: the path of its list of nodes

	// Adopted has the keys outside Slots that count as the file's own, because their owner's file lacks them. It is set
	// only in a backup of redis-cli.
	Adopted map[keyDigest]bool `json:"-"`
}

// Contents is what reading a file shows.
type Contents struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
	Keys   int64  `json:"keys"` // number of keys in database 0 whose slot is in Shard.Slots

	StrayKeys   int64 `json:"stray_keys,omitempty"`    // keys outside Shard.Slots
	OtherDBKeys int64 `json:"other_db_keys,omitempty"` // keys in other databases
	ModuleData  bool  `json:"module_data,omitempty"`   // whether the file has module data that is not part of any key

	// Unread describes the first record of an unknown type. From there on, only the checksums cover the file, and its
	// keys are not counted.
	Unread string `json:"unread,omitempty"`

	Overwritten bool `json:"-"` // redis-cli has left the end of an older, longer file behind the snapshot

	Databases []int             `json:"-"` // those that have keys
	Libraries []string          `json:"-"` // the source code of the functions
	Aux       map[string]string `json:"-"` // what the server says about the file, such as "ctime"
}

// Written returns when the snapshot in the file was taken. The time is zero if the file does not say.
func (c Contents) Written() time.Time {
	seconds, err := strconv.ParseInt(c.Aux["ctime"], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

// An envelope is the content of the manifest file. The checksum is computed from the JSON text of the field Backup,
// with all white space removed.
type envelope struct {
	Format int             `json:"format"`
	SHA256 string          `json:"sha256"`
	Backup json.RawMessage `json:"backup"`
}

func (e envelope) checksum() string {
	var compact bytes.Buffer
	_ = json.Compact(&compact, e.Backup) // ignore the error: a missing e.Backup is detected later, as a wrong checksum
	return fmt.Sprintf("%x", sha256.Sum256(compact.Bytes()))
}

// FileName returns the name of the file of shard i.
func FileName(i int) string { return fmt.Sprintf("shard-%03d.rdb", i) }

var shardFile = regexp.MustCompile(`^shard-\d+\.rdb(\.gz)?$`)

// Write stores the manifest in dir. This marks the backup as complete.
func (m *Manifest) Write(dir string) (err error) {
	if err := m.check(); err != nil {
		return err
	}
	e := envelope{Format: m.format()}
	if e.Backup, err = json.Marshal(m); err != nil {
		return err
	}
	e.SHA256 = e.checksum()
	text, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return err
	}
	return complete(dir, append(text, '\n'))
}

// Read returns the manifest of the backup in dir. It does not look at the other files.
func Read(dir string) (*Manifest, error) {
	name := filepath.Join(dir, manifestName)
	text, err := readText(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: it is missing or unfinished: %w", ErrInvalid, err)
	} else if err != nil {
		return nil, err
	}
	m, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, name, err)
	}
	return m, nil
}

// readText returns a text file as UTF-8 without a byte order mark. Editors add one, and some save files as UTF-16.
func readText(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	for mark, order := range map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian} {
		if bytes.HasPrefix(text, []byte(mark)) {
			units := make([]uint16, len(text)/2)
			_, _ = binary.Decode(text, order, units) // cannot fail: the text is long enough
			text = []byte(string(utf16.Decode(units)))
		}
	}
	return bytes.TrimPrefix(text, []byte("\ufeff")), err
}

func parse(text []byte) (*Manifest, error) {
	var e envelope
	switch err := json.Unmarshal(text, &e); {
	case e.Format > compressedFormat:
		return nil, fmt.Errorf("format version %d needs a newer release of slotmesh", e.Format)
	case err != nil:
		return nil, err
	case e.Format < plainFormat:
		return nil, errors.New("the format version is missing")
	case e.SHA256 != e.checksum():
		return nil, errors.New("the checksum is wrong")
	}
	m := &Manifest{ID: e.SHA256}
	if err := json.Unmarshal(e.Backup, m); err != nil {
		return nil, err
	}
	if e.Format != m.format() { // the checksum does not cover the version
		return nil, fmt.Errorf("format version %d does not fit the files: it is damaged, or from a newer release of slotmesh", e.Format)
	}
	return m, m.check()
}

func (m *Manifest) format() int {
	if slices.ContainsFunc(m.Shards, func(s Shard) bool { return strings.HasSuffix(s.File, gzipSuffix) }) {
		return compressedFormat
	}
	return plainFormat
}

func (m *Manifest) check() error {
	for _, s := range m.Shards {
		if !shardFile.MatchString(s.File) {
			return fmt.Errorf("%q is not the name of a shard's file", s.File)
		}
	}
	return checkSlots(m.Shards)
}

func checkSlots(shards []Shard) error {
	var all []slotmap.Range
	for _, s := range shards {
		ranges, err := slotset.Parse(s.Slots)
		if err != nil {
			return err
		}
		all = append(all, ranges...)
	}
	if len(slotset.Expand(all)) != hashtag.Slots {
		missing := slotset.Where(func(slot uint16) bool { return !slotset.Contains(all, slot) })
		return fmt.Errorf("no file is for %s", slotset.Describe(missing))
	}
	if slotset.Count(all) != hashtag.Slots {
		return errors.New("the files do not have each slot exactly once")
	}
	return nil
}
