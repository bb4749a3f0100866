package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"
)

// draftName is the file name of the manifest while a backup is unfinished. A new backup may overwrite an old one only
// if this file exists.
//
// It would not be enough to check that the final manifest is missing, because somebody may have deleted the manifest
// of a finished backup.
const draftName = manifestName + partSuffix

// CheckTarget checks that a backup may be written to dir. The directory must be missing, be empty, or contain an
// unfinished backup.
func CheckTarget(dir string) error {
	if dir == "" {
		return errors.New("the name of the directory is empty")
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	unfinished := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == draftName })
	for _, e := range entries {
		if !unfinished || (e.Name() != draftName && !shardFile.MatchString(e.Name())) {
			return fmt.Errorf("each backup needs a directory of its own: %s: %w", filepath.Join(dir, e.Name()), fs.ErrExist)
		}
	}
	return err
}

// Create prepares dir for a new backup, and calls `write`. If that fails, Create deletes what was written, because the
// next backup starts from the beginning. A directory that existed before stays.
func Create(dir string, write func() error) error {
	if err := CheckTarget(dir); err != nil {
		return err
	}
	_, missing := os.Stat(dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	err := cmp.Or(os.WriteFile(filepath.Join(dir, draftName), nil, 0o600), removeShards(dir))
	if err == nil {
		err = write()
	}
	if err != nil && CheckTarget(dir) == nil { // otherwise somebody else has written there
		if removeDraft(dir) == nil && missing != nil {
			_ = os.Remove(dir)
		}
	}
	return err
}

// removeDraft deletes the files of an unfinished backup. The draft goes last, because it identifies the others.
func removeDraft(dir string) error {
	if err := removeShards(dir); err != nil {
		return err
	}
	return os.Remove(filepath.Join(dir, draftName))
}

// abandonedAfter is how long nothing must have been written to an unfinished backup, so that no process can still be
// working on it.
const abandonedAfter = 24 * time.Hour

// unfinished reports whether dir holds only an unfinished backup, and whether that is abandoned.
func unfinished(dir string) (is, abandoned bool) {
	entries, _ := os.ReadDir(dir)
	if len(entries) == 0 || CheckTarget(dir) != nil {
		return false, false
	}
	return true, !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		info, err := e.Info()
		return err != nil || time.Since(info.ModTime()) < abandonedAfter
	})
}

// RemoveAbandoned deletes a directory of Listing.Abandoned, unless a backup has used it since.
func RemoveAbandoned(dir string) error {
	if _, abandoned := unfinished(dir); !abandoned {
		return nil
	}
	return cmp.Or(removeDraft(dir), os.Remove(dir))
}

func removeShards(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if shardFile.MatchString(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// complete finishes an archive: it writes the manifest atomically, after the other files are on disk.
func complete(dir string, manifest []byte) error {
	draft := filepath.Join(dir, draftName)
	f, err := create(draft)
	if err != nil {
		return err
	}
	_, err = f.Write(manifest)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	syncDir(dir)
	err = os.Rename(draft, filepath.Join(dir, manifestName))
	syncDir(dir)
	syncDir(filepath.Dir(filepath.Clean(dir)))
	return err
}

func create(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
}

// syncDir writes the entries of a directory to disk. It ignores errors, because some systems cannot do this.
func syncDir(dir string) {
	if d, err := os.Open(dir); err == nil {
		_, _ = d.Sync(), d.Close()
	}
}

// remnantPrefix starts the temporary name that Remove gives to a backup's directory just before deleting it. A random
// number follows the prefix.
const remnantPrefix = ".slotmesh-pruned-"

var remnantName = regexp.MustCompile(`^` + regexp.QuoteMeta(remnantPrefix) + `[0-9a-f]{16}$`)

// Remove deletes the files of a backup. It also deletes the directory, if no other files are left in it.
//
// If Remove is interrupted, the next run must recognize the leftovers as part of a backup. So Remove deletes the
// manifest last. Before that step, it renames the directory to a name that starts with remnantPrefix. The name
// identifies the directory even when the manifest is gone.
func Remove(dir string) error {
	if err := removeShards(dir); err != nil {
		return err
	}
	switch foreign, err := hasMoreThanManifest(dir); {
	case err != nil:
		return err
	case foreign:
		return os.Remove(filepath.Join(dir, manifestName))
	}
	remnant := filepath.Join(filepath.Dir(dir), fmt.Sprintf("%s%016x", remnantPrefix, rand.Uint64()))
	if err := os.Rename(dir, remnant); err != nil {
		return err
	}
	return RemoveRemnant(remnant)
}

func hasMoreThanManifest(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != manifestName }), err
}

// isRemnant reports whether dir is the leftover of an interrupted call of Remove. Such a directory has the temporary
// name that Remove gave it, and contains at most the manifest.
func isRemnant(dir string) bool {
	if !remnantName.MatchString(filepath.Base(dir)) {
		return false
	}
	foreign, err := hasMoreThanManifest(dir)
	return err == nil && !foreign
}

// RemoveRemnant deletes a directory that the function Remove has renamed. It fails if the directory contains any file
// other than the manifest.
func RemoveRemnant(dir string) error {
	for _, name := range []string{filepath.Join(dir, manifestName), dir} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// The type Stored describes a finished backup on disk.
type Stored struct {
	Dir string // empty for plain RDB files, whose names in the manifest are paths
	*Manifest
}

// A Listing describes the directories below one parent.
type Listing struct {
	Backups   []Stored // newest first
	Remnants  []string // directories that an interrupted Remove has left
	Abandoned []string // unfinished backups whose process has died
	Skipped   []error  // one error for each remaining directory, which says why it is not a backup
}

// List examines the directories below parent.
func List(parent string) (l Listing, err error) {
	entries, err := os.ReadDir(parent)
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		if dir := filepath.Join(parent, e.Name()); isRemnant(dir) {
			l.Remnants = append(l.Remnants, dir)
		} else if is, abandoned := unfinished(dir); abandoned {
			l.Abandoned = append(l.Abandoned, dir)
		} else if is {
			l.Skipped = append(l.Skipped, fmt.Errorf("%s is unfinished and may be running: Prune deletes it a day after its last write", dir))
		} else if m, err := Read(dir); err != nil {
			l.Skipped = append(l.Skipped, err)
		} else {
			l.Backups = append(l.Backups, Stored{dir, m})
		}
	}
	slices.SortFunc(l.Backups, func(a, b Stored) int { return cmp.Or(b.Started.Compare(a.Started), cmp.Compare(b.Dir, a.Dir)) })
	return l, err
}

// ByCluster divides the backups by the cluster that they come from, and keeps their order. Backups belong together if
// they have most nodes in common, directly or through other backups. So a cluster stays the same while its nodes are
// replaced one by one.
func (l Listing) ByCluster() (clusters [][]Stored) {
	nodes := make([]map[string]bool, len(l.Backups))
	for i, b := range l.Backups {
		nodes[i] = b.nodeIDs()
	}
	assigned := make([]bool, len(l.Backups))
	for first := range l.Backups {
		if assigned[first] {
			continue
		}
		assigned[first] = true
		members := []int{first}
		for next := 0; next < len(members); next++ {
			for i := range l.Backups {
				if !assigned[i] && sameCluster(nodes[members[next]], nodes[i]) {
					assigned[i], members = true, append(members, i)
				}
			}
		}
		var cluster []Stored
		for _, i := range slices.Sorted(slices.Values(members)) {
			cluster = append(cluster, l.Backups[i])
		}
		clusters = append(clusters, cluster)
	}
	return clusters
}

// sameCluster reports whether more than half of the smaller set of nodes is in the other set. One common node is not
// enough: after CLUSTER RESET SOFT, a node joins another cluster with its old ID.
func sameCluster(a, b map[string]bool) bool {
	var common int
	for id := range a {
		if b[id] {
			common++
		}
	}
	return 2*common > min(len(a), len(b))
}

func (m *Manifest) nodeIDs() map[string]bool {
	ids := map[string]bool{}
	for _, id := range m.Nodes {
		ids[id] = true
	}
	for _, s := range m.Shards { // the manifests of earlier releases name only the nodes of their files
		ids[s.MasterID], ids[s.SourceID] = true, true
	}
	return ids
}
