package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// A server that dies while it saves leaves such a file, and never loads it.
var tempFile = regexp.MustCompile(`^temp-[\d.]+\.rdb$`)

const allSlots = "0-16383"

// Open returns the backup that the paths name: the directory of one backup of this package, or any number of RDB files
// and directories of such files. For RDB files it makes up a manifest, and has to read them for this.
//
// Plain files cannot prove that they are complete. With only a few dozen keys or hash tags, a missing file leaves no sign. Nor does
// redis-cli always leave one if its directory is reused, or if slots move while it runs.
func Open(ctx context.Context, paths []string) (Stored, error) {
	if len(paths) == 0 || slices.Contains(paths, "") {
		return Stored{}, errors.New("the name of the backup is empty")
	}
	m := &Manifest{}
	for _, path := range paths {
		if filepath.Base(path) == manifestName {
			path = filepath.Dir(path)
		}
		found, doubts, err := plainFiles(path)
		switch {
		case err != nil:
			return Stored{}, err
		case len(found) > 0:
			m.Shards, m.Doubts = append(m.Shards, found...), append(m.Doubts, doubts...)
		default:
			whole, err := Read(path)
			if err == nil && len(paths) > 1 {
				err = fmt.Errorf("%s is a whole backup: name it alone", path)
			}
			return Stored{path, whole}, err
		}
	}
	return describeFiles(ctx, m)
}

// plainFiles returns the RDB files at path. It returns none for a directory that this package has written, even if the
// manifest is missing: a shard may be missing too.
func plainFiles(path string) (files []Shard, doubts []string, err error) {
	switch stat, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	case err != nil:
		return nil, nil, err
	case stat.Mode().IsRegular():
		appendOnly, appended := appendOnlyBeside(path)
		return []Shard{{File: path, Slots: allSlots, AppendOnly: appendOnly, appended: appended, named: true}}, nil, nil
	case !stat.IsDir():
		return nil, nil, fmt.Errorf("%s is a pipe or a device, but a backup is read more than once: save it to a file, which may have gzip", path)
	}
	entries, err := os.ReadDir(path)
	var fromCLI bool
	for _, e := range entries {
		switch name := e.Name(); {
		case name == manifestName || name == draftName || shardFile.MatchString(name):
			return nil, nil, nil
		case !e.IsDir() && !tempFile.MatchString(name) && strings.HasSuffix(strings.TrimSuffix(name, gzipSuffix), ".rdb"):
			files, fromCLI = append(files, Shard{File: filepath.Join(path, name), Slots: allSlots}), fromCLI || cliFile.MatchString(name)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if !fromCLI {
		return files, nil, checkDataDirectory(path, files)
	}
	if files, doubts, err = filesOfMasters(path, files); err != nil {
		return nil, nil, fmt.Errorf("%w: %s: this is not one complete backup of redis-cli; name its files to use them anyway: %w", ErrInvalid, path, err)
	}
	return files, doubts, nil
}

// describeFiles reads the RDB files that m names, and completes m.
func describeFiles(ctx context.Context, m *Manifest) (Stored, error) {
	b, files := Stored{Manifest: m}, m.Shards
	lastFile, shared := make([]int, hashtag.Slots), map[uint16]bool{}
	scan := func(i int) error {
		return files[i].scan(ctx, "", rdb.NoValues, func(key rdb.FileKey) error {
			slot := hashtag.Slot(key.Name)
			if lastFile[slot] != 0 && lastFile[slot] != i+1 {
				shared[slot] = true
			}
			lastFile[slot] = i + 1
			return nil
		})
	}
	for i := range files {
		if err := scan(i); err != nil {
			return Stored{}, err
		}
	}
	if err := b.adoptStrays(ctx); err != nil {
		return Stored{}, err
	}
	files = slices.DeleteFunc(files, func(s Shard) bool { return s.Slots == "" && s.Adopted == nil })
	m.Shards = files
	var sums []string
	for i := range files {
		s := &files[i]
		if s.Adopted != nil {
			if err := scan(i); err != nil {
				return Stored{}, err
			}
		}
		if err := cmp.Or(m.checkNewest(*s), m.checkListed(*s)); err != nil {
			return Stored{}, err
		}
		s.Server = writer(s.Aux)
		if s.Slots != "" {
			sums = append(sums, s.SHA256)
		}
		if at := s.Written(); !at.IsZero() {
			if m.Started.IsZero() || at.Before(m.Started) {
				m.Started = at
			}
			if at.After(m.Finished) {
				m.Finished = at
			}
		}
	}
	empty := slotset.Where(func(slot uint16) bool { return lastFile[slot] == 0 })
	m.occupied = hashtag.Slots - len(empty)
	if gaps := unlikelyGaps(empty, m.occupied); files[0].Slots == allSlots {
		m.EmptySlots = gaps
	} else if len(gaps) > 0 { // the list of nodes has shown that no file is missing
		m.Doubts = append(m.Doubts, fmt.Sprintf("no file has a key in %s: if they moved during the backup, their keys are missing", slotset.Describe(gaps)))
	}
	slices.Sort(sums)
	m.ID = fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(sums, ""))))
	return b, b.checkUnique(ctx, shared)
}

func writer(aux map[string]string) string {
	switch {
	case aux["valkey-ver"] != "":
		return "Valkey " + aux["valkey-ver"]
	case aux["redis-ver"] != "":
		return "Redis " + aux["redis-ver"]
	}
	return "an unknown server"
}

// A keyDigest stands for the database and the name of a key. It needs less memory than most names.
type keyDigest [16]byte

func digest(key rdb.FileKey) keyDigest {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", key.DB, key.Name))
	return keyDigest(sum[:])
}

// checkUnique returns an error if several files have the same key, because nothing says which value is right. Only the
// keys in the given slots can occur twice.
func (b Stored) checkUnique(ctx context.Context, slots map[uint16]bool) error {
	if len(slots) == 0 {
		return nil
	}
	seen := map[keyDigest]struct{}{}
	var twice int
	var example string
	_, err := b.read(ctx, rdb.NoValues, func(key rdb.FileKey) error {
		if slots[hashtag.Slot(key.Name)] {
			sum := digest(key)
			if _, ok := seen[sum]; ok {
				twice, example = twice+1, key.Name
			}
			seen[sum] = struct{}{}
		}
		return nil
	})
	if err == nil && twice > 0 {
		return fmt.Errorf("%w: %d keys are in more than one file, such as %.200q: name only one file of each shard", ErrInvalid, twice, example)
	}
	return err
}
