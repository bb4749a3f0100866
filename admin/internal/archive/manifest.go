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
	"io"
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
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The versions of the format. A backup gets the lowest one that describes it, so that older releases can read it.
const (
	plainFormat      = 1
	compressedFormat = 2 // the files are compressed with gzip
	incompleteFormat = 3 // the manifest has Lacks, which an earlier release would overlook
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
	Lacks    []Lack    `json:"lacks,omitempty"`

	EmptySlots []uint16 `json:"-"` // for plain files: see unlikelyGaps
	Doubts     []string `json:"-"` // for plain files: other signs that they lack keys
	occupied   int      // for plain files: the number of slots that have keys

	only []slotmap.Range // see Stored.Only
}

// A Lack is a shard whose keys a backup could not save. If its master has lost keys, the backup has a file with the
// remaining ones.
type Lack struct {
	Slots  string `json:"slots"`
	Reason string `json:"reason"`
}

// Incomplete describes what the backup lacks. It returns "" for a complete backup.
func (m *Manifest) Incomplete() string {
	var texts []string
	for _, l := range m.Lacks {
		texts = append(texts, fmt.Sprintf("it lacks keys of %s, because %s", slotset.Describe(expand(l.Slots)), l.Reason))
	}
	return strings.Join(texts, "; ")
}

// Replaces reports whether m can take the place of an older backup: for each slot, it has a file if the older one has,
// and it lacks keys only where the older one does.
func (m *Manifest) Replaces(older *Manifest) bool {
	if len(m.Lacks) == 0 {
		return true
	}
	lacking, saved, lackingThen, savedThen := m.lacking(), m.saved(), older.lacking(), older.saved()
	for slot := range hashtag.Slots {
		if (lacking[slot] && !lackingThen[slot]) || (savedThen[slot] && !saved[slot]) {
			return false
		}
	}
	return true
}

// EvictsAnywayIn reports whether the backup is of a cache that was evicting keys, and c is a cache of at least that size.
// Such a cache was full, so some keys can be evicted before the last ones are restored.
func (m *Manifest) EvictsAnywayIn(c *survey.Cluster) bool {
	var missing int64
	for _, s := range m.Shards {
		if s.CacheBytes == 0 {
			return false
		}
		missing += s.CacheBytes
	}
	for _, n := range c.Serving() {
		if !n.Info.HasEvictionPolicy() || n.Info.Int("maxmemory") == 0 {
			return false
		}
		missing -= n.Info.Int("maxmemory")
	}
	return missing <= 0
}

// KeysAround returns the keys of the files that have any of the slots.
func (m *Manifest) KeysAround(slots string) (keys int64) {
	wanted := slotTable(slots)
	for _, s := range m.Shards {
		if slices.ContainsFunc(expand(s.Slots), func(slot uint16) bool { return wanted[slot] }) {
			keys += s.Keys + s.OtherDBKeys
		}
	}
	return keys
}

func (m *Manifest) saved() []bool {
	var slots []string
	for _, s := range m.Shards {
		slots = append(slots, s.Slots)
	}
	return slotTable(strings.Join(slots, ","))
}

func (m *Manifest) lacking() []bool {
	var slots []string
	for _, l := range m.Lacks {
		slots = append(slots, l.Slots)
	}
	return slotTable(strings.Join(slots, ","))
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

	RunID      string `json:"run_id,omitempty"`      // of the master
	Migrates   int64  `json:"migrates,omitempty"`    // how often that process had run MIGRATE
	Flushes    int64  `json:"flushes,omitempty"`     // how often it had run FLUSHALL or FLUSHDB
	Lasting    int64  `json:"lasting,omitempty"`     // how many of its keys could not expire
	CacheBytes int64  `json:"cache_bytes,omitempty"` // its maxmemory, if it was a cache that evicts keys anyway

	AppendOnly string    `json:"-"` // for a plain file: an append-only file beside it
	appended   time.Time // when that was last written
	named      bool      // the caller has named the file itself, and not its directory
	sound      bool      // a scan has read the whole file, so its lengths can be trusted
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

	occupied int // the number of slots that have keys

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

// Write stores the manifest in dir. This marks the backup as finished.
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
	text, err := readJSON(name)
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

// These limits bound the memory that decoding takes. A shard needs less than 1 KiB, and each slot can be a range of its
// own, in brackets.
const (
	maxJSONBytes    = 4 << 20
	maxJSONBrackets = 4 * hashtag.Slots
)

// readJSON returns a manifest or a list of nodes as UTF-8 without a byte order mark. Editors add one, and some save
// files as UTF-16.
func readJSON(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxJSONBytes+1))
	if len(text) > maxJSONBytes || bytes.Count(text, []byte("{"))+bytes.Count(text, []byte("[")) > maxJSONBrackets {
		return nil, fmt.Errorf("%w: %s is too large to describe a cluster", ErrInvalid, name)
	}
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
	case e.Format > incompleteFormat:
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
	if len(m.Lacks) > 0 {
		return incompleteFormat
	}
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
	return checkSlots(m.Shards, m.Lacks)
}

// checkSlots checks that each slot is in one file, in one of the lacks, or in both.
func checkSlots(shards []Shard, lacks []Lack) error {
	var saved, lacking []slotmap.Range
	for _, s := range shards {
		ranges, err := slotset.Parse(s.Slots)
		if err != nil {
			return err
		}
		saved = append(saved, ranges...)
	}
	for _, l := range lacks {
		ranges, err := slotset.Parse(l.Slots)
		if err != nil {
			return err
		}
		lacking = append(lacking, ranges...)
	}
	// Count first, because repeated ranges can expand to any size.
	if max(slotset.Count(saved), slotset.Count(lacking)) > hashtag.Slots || len(slotset.Expand(saved)) != slotset.Count(saved) {
		return errors.New("the files do not have each slot exactly once")
	}
	listed := slotTable(slotset.Format(append(saved, lacking...)))
	if missing := slotset.Where(func(slot uint16) bool { return !listed[slot] }); len(missing) > 0 {
		return fmt.Errorf("no file is for %s", slotset.Describe(missing))
	}
	return nil
}
