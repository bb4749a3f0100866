package archive

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Plain RDB files have no manifest that says what belongs to them. This file looks for signs of data that they lack.

// checkDataDirectory returns an error if dir has no RDB file. Otherwise it notes the append-only file beside each.
func checkDataDirectory(dir string, files []Shard) error {
	if len(files) == 0 {
		if name, _ := appendOnlyBeside(filepath.Join(dir, "dump.rdb")); name != "" {
			return fmt.Errorf("%w: %s has only an append-only file, which Restore does not read: %s", ErrInvalid, dir, advice.ConvertAppendOnly)
		}
		return fmt.Errorf("%w: %s has neither %s nor a file named *.rdb or *.rdb.gz", ErrInvalid, dir, manifestName)
	}
	for i, s := range files {
		files[i].AppendOnly, files[i].appended = appendOnlyBeside(s.File)
	}
	return nil
}

// checkNewest returns an error if a file that was found in a directory is older than the append-only file beside it.
// The file's own time is that of the end of the save, or of a copy, so the time of the snapshot counts too.
func (s Shard) checkNewest() error {
	stat, err := os.Stat(s.File)
	if err != nil {
		return err
	}
	if at := s.Written(); s.appended.After(stat.ModTime()) || (!at.IsZero() && s.appended.After(at.Add(time.Second))) {
		return fmt.Errorf("%w: the append-only file %s is newer than %s, and Restore does not read it: %s; or name the RDB file to accept its older data",
			ErrInvalid, s.AppendOnly, s.File, advice.ConvertAppendOnly)
	}
	return nil
}

// appendOnlyBeside returns the newest part of an append-only file in the directory of an RDB file, or "". Since Redis 7
// the parts have a directory of their own, whose name is a setting.
func appendOnlyBeside(file string) (newest string, written time.Time) {
	dir := filepath.Dir(file)
	for _, pattern := range []string{"*.aof", "*/*.incr.aof", "*/*.base.aof", "*/*.base.rdb"} {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // fails only for a malformed pattern
		for _, name := range names {
			name = filepath.Join(dir, name)
			if stat, err := os.Stat(name); err == nil && name != filepath.Clean(file) && stat.Size() > 0 && stat.ModTime().After(written) {
				newest, written = name, stat.ModTime()
			}
		}
	}
	return newest, written
}

// unlikelyGaps returns the runs of empty slots that are too long to be chance. The hash spreads keys and hash tags
// evenly, so such a run most likely belongs to a shard whose file is missing. With fewer than about 50 occupied slots,
// even a third of all slots can be empty by chance.
func unlikelyGaps(empty func(slot uint16) bool) []uint16 {
	// The hashes of similar names are less even than random numbers, so the limit is far below what statistics needs.
	const limit = 1e-9
	slots := slotset.Where(empty)
	occupied := float64(hashtag.Slots - len(slots))
	var gaps []slotmap.Range
	for _, r := range slotset.Ranges(slots) {
		// A run can begin after each occupied slot, and all the others must miss it.
		if occupied > 0 && occupied*math.Pow(1-float64(r.Len())/hashtag.Slots, occupied-1) < limit {
			gaps = append(gaps, r)
		}
	}
	return slotset.Expand(gaps)
}
