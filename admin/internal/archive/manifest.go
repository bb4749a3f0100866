// Package archive writes and reads backups. A backup is a directory with one RDB file for each shard, and a manifest.
// The manifest is written last, so a directory without one is an unfinished backup.
//
// Users keep backups for years. A change may add fields to the manifest. Any other change needs a new format version,
// and the old versions must stay readable.
package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

const (
	format       = 1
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
}

// A Shard describes the backup file of one shard.
type Shard struct {
	File   string `json:"file"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
	Slots  string `json:"slots"`
	Keys   int64  `json:"keys"` // number of keys in database 0 whose slot is in Slots

	StrayKeys   int64 `json:"stray_keys,omitempty"`    // keys outside Slots
	OtherDBKeys int64 `json:"other_db_keys,omitempty"` // keys in other databases
	ModuleData  bool  `json:"module_data,omitempty"`   // whether the file has module data that is not part of any key

	Server        string `json:"server"`
	MasterID      string `json:"master_id"`
	SourceID      string `json:"source_id"`
	Epoch         uint64 `json:"epoch"`
	ReplicationID string `json:"replication_id"`
	Offset        int64  `json:"offset"`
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

var shardFile = regexp.MustCompile(`^shard-\d+\.rdb$`)

// Write stores the manifest in dir. This marks the backup as complete.
func (m *Manifest) Write(dir string) (err error) {
	if err := m.check(); err != nil {
		return err
	}
	e := envelope{Format: format}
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
	text, err := os.ReadFile(name)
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

func parse(text []byte) (*Manifest, error) {
	var e envelope
	switch err := json.Unmarshal(text, &e); {
	case e.Format > format:
		return nil, fmt.Errorf("format version %d needs a newer release of slotmesh", e.Format)
	case err != nil:
		return nil, err
	case e.Format < 1:
		return nil, errors.New("the format version is missing")
	case e.SHA256 != e.checksum():
		return nil, errors.New("the checksum is wrong")
	}
	m := &Manifest{ID: e.SHA256}
	if err := json.Unmarshal(e.Backup, m); err != nil {
		return nil, err
	}
	return m, m.check()
}

func (m *Manifest) check() error {
	var all []slotmap.Range
	for _, s := range m.Shards {
		ranges, err := slotset.Parse(s.Slots)
		if err != nil {
			return err
		}
		if !shardFile.MatchString(s.File) {
			return fmt.Errorf("%q is not the name of a shard's file", s.File)
		}
		all = append(all, ranges...)
	}
	if slotset.Count(all) != hashtag.Slots || len(slotset.Expand(all)) != hashtag.Slots {
		return errors.New("the files do not have each slot exactly once")
	}
	return nil
}
