package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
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
	"github.com/slotmesh/slotmesh/slotmap"
)

// The command "redis-cli --cluster backup" writes a file for each master, and then the list of nodes.
var cliFile = regexp.MustCompile(`^(redis|valkey)-node-`)

// A server that dies while it saves leaves such a file, and never loads it.
var tempFile = regexp.MustCompile(`^temp-[\d.]+\.rdb$`)

const cliNodesName = "nodes.json"

const allSlots = "0-16383"

// Open returns the backup that the paths name: the directory of one backup of this package, or any number of RDB files
// and directories of such files. For RDB files it makes up a manifest, and has to read them for this.
func Open(ctx context.Context, paths []string) (Stored, error) {
	if len(paths) == 0 || slices.Contains(paths, "") {
		return Stored{}, errors.New("the name of the backup is empty")
	}
	var files []Shard
	for _, path := range paths {
		if filepath.Base(path) == manifestName {
			path = filepath.Dir(path)
		}
		found, err := plainFiles(path)
		switch {
		case err != nil:
			return Stored{}, err
		case len(found) > 0:
			files = append(files, found...)
		default:
			m, err := Read(path)
			if err == nil && len(paths) > 1 {
				err = fmt.Errorf("%s is a whole backup: name it alone", path)
			}
			return Stored{path, m}, err
		}
	}
	return describeFiles(ctx, files)
}

// plainFiles returns the RDB files at path. It returns none for a directory that this package has written, even if the
// manifest is missing: a shard may be missing too.
func plainFiles(path string) (files []Shard, err error) {
	switch stat, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	case err != nil:
		return nil, err
	case stat.Mode().IsRegular():
		appendOnly, _ := appendOnlyBeside(path)
		return []Shard{{File: path, Slots: allSlots, AppendOnly: appendOnly}}, nil
	case !stat.IsDir():
		return nil, fmt.Errorf("%s is a pipe or a device, but a backup is read more than once: save it to a file, which may have gzip", path)
	}
	entries, err := os.ReadDir(path)
	var fromCLI bool
	for _, e := range entries {
		switch name := e.Name(); {
		case name == manifestName || name == draftName || shardFile.MatchString(name):
			return nil, nil
		case !e.IsDir() && !tempFile.MatchString(name) && strings.HasSuffix(strings.TrimSuffix(name, gzipSuffix), ".rdb"):
			files, fromCLI = append(files, Shard{File: filepath.Join(path, name), Slots: allSlots}), fromCLI || cliFile.MatchString(name)
		}
	}
	if err != nil {
		return nil, err
	}
	if !fromCLI {
		return files, checkDataDirectory(path, files)
	}
	if files, err = filesOfMasters(path, files); err != nil {
		return nil, fmt.Errorf("%w: %s: this is not one complete backup of redis-cli; name its files to use them anyway: %w", ErrInvalid, path, err)
	}
	return files, nil
}

// filesOfMasters returns the file and the slots of each master in a backup of redis-cli.
func filesOfMasters(dir string, files []Shard) (masters []Shard, err error) {
	var nodes []struct {
		Name                 string
		Slots                [][]uint16 // each is [first, last] or [slot]
		Migrating, Importing map[string]string
	}
	text, err := readText(filepath.Join(dir, cliNodesName))
	if err = cmp.Or(err, json.Unmarshal(text, &nodes)); err != nil {
		return nil, fmt.Errorf("read %s: %w", cliNodesName, err)
	}
	for _, n := range nodes {
		if len(n.Migrating)+len(n.Importing) > 0 { // the keys that had moved would count as stray keys, and be skipped
			return nil, fmt.Errorf("slots were moving at node %.8s", n.Name)
		}
		if len(n.Slots) == 0 {
			continue
		}
		var ranges []slotmap.Range
		for _, r := range n.Slots {
			if len(r) != 1 && len(r) != 2 {
				return nil, fmt.Errorf("read %s: %v is not a range of slots", cliNodesName, r)
			}
			ranges = append(ranges, slotmap.Range{First: r[0], Last: r[len(r)-1]})
		}
		// The name of a file has the address too, so a later backup does not replace it if the address has changed.
		own := slices.DeleteFunc(slices.Clone(files), func(s Shard) bool { return !strings.Contains(filepath.Base(s.File), n.Name) })
		switch {
		case len(own) == 0:
			return nil, fmt.Errorf("the file of master %.8s is missing", n.Name)
		case len(own) > 1:
			return nil, fmt.Errorf("master %.8s has several files, such as %s and %s", n.Name, filepath.Base(own[0].File), filepath.Base(own[1].File))
		}
		// A node is listed twice, with one file, if a handshake with it was open.
		master := Shard{File: own[0].File, Slots: slotset.Format(ranges)}
		if !slices.ContainsFunc(masters, func(s Shard) bool { return s.File == master.File && s.Slots == master.Slots }) {
			masters = append(masters, master)
		}
	}
	return masters, checkSlots(masters)
}

// describeFiles reads RDB files, and returns them as a backup.
func describeFiles(ctx context.Context, files []Shard) (Stored, error) {
	m := &Manifest{Shards: files}
	var sums []string
	lastFile, shared := make([]int, hashtag.Slots), map[uint16]bool{}
	for i := range files {
		s := &files[i]
		if err := s.scan(ctx, "", func(key rdb.FileKey) error {
			slot := hashtag.Slot(key.Name)
			if lastFile[slot] != 0 && lastFile[slot] != i+1 {
				shared[slot] = true
			}
			lastFile[slot] = i + 1
			return nil
		}); err != nil {
			return Stored{}, err
		}
		if err := s.checkNewest(); err != nil {
			return Stored{}, err
		}
		s.Server, sums = writer(s.Aux), append(sums, s.SHA256)
		if at := s.Written(); !at.IsZero() {
			if m.Started.IsZero() || at.Before(m.Started) {
				m.Started = at
			}
			if at.After(m.Finished) {
				m.Finished = at
			}
		}
	}
	if files[0].Slots == allSlots { // otherwise the list of nodes has shown that no file is missing
		m.EmptySlots = unlikelyGaps(func(slot uint16) bool { return lastFile[slot] == 0 })
	}
	slices.Sort(sums)
	m.ID = fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(sums, ""))))
	b := Stored{Manifest: m}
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

// checkUnique returns an error if several files have the same key, because nothing says which value is right. Only the
// keys in the given slots can occur twice.
func (b Stored) checkUnique(ctx context.Context, slots map[uint16]bool) error {
	if len(slots) == 0 {
		return nil
	}
	type digest [16]byte // needs less memory than most names
	seen := map[digest]struct{}{}
	var twice int
	var example string
	_, err := b.Each(ctx, func(key rdb.FileKey) error {
		if slots[hashtag.Slot(key.Name)] {
			sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", key.DB, key.Name))
			if _, ok := seen[digest(sum[:])]; ok {
				twice, example = twice+1, key.Name
			}
			seen[digest(sum[:])] = struct{}{}
		}
		return nil
	})
	if err == nil && twice > 0 {
		return fmt.Errorf("%w: %d keys are in more than one file, such as %.200q: name only one file of each shard", ErrInvalid, twice, example)
	}
	return err
}
