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

// checkNewest returns an error if a file is older than the append-only file beside it. If the caller has named the file
// itself, that is only a doubt. The file's own time is that of the end of the save, or of a copy, so the time of the
// snapshot counts too.
func (m *Manifest) checkNewest(s Shard) error {
	stat, err := os.Stat(s.File)
	if err != nil {
		return err
	}
	at := s.Written()
	outdated := s.appended.After(stat.ModTime()) || (!at.IsZero() && s.appended.After(at.Add(time.Second)))
	if !outdated {
		return nil
	}
	doubt := fmt.Sprintf("the append-only file %s is newer than %s, and Restore does not read it: %s", s.AppendOnly, s.File, advice.ConvertAppendOnly)
	if !s.named {
		return fmt.Errorf("%w: %s; or name the RDB file, and accept its older data", ErrInvalid, doubt)
	}
	m.Doubts = append(m.Doubts, doubt)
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

// unlikely is the probability below which empty slots are no chance. The hashes of similar names are less even than random
// numbers, so it is far below what statistics needs.
const unlikely = 1e-9

// unlikelyGaps returns the runs of empty slots that are too long to be chance. The hash spreads keys and hash tags
// evenly, so such a run most likely belongs to a shard whose file is missing. With fewer than about 50 occupied slots,
// even a third of all slots can be empty by chance.
func unlikelyGaps(empty []uint16, occupiedSlots int) []uint16 {
	occupied := float64(occupiedSlots)
	var gaps []slotmap.Range
	for _, r := range slotset.Ranges(empty) {
		// A run can begin after each occupied slot, and all the others must miss it.
		if occupied > 0 && occupied*math.Pow(1-float64(r.Len())/hashtag.Slots, occupied-1) < unlikely {
			gaps = append(gaps, r)
		}
	}
	return slotset.Expand(gaps)
}
