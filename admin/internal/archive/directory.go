package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// draftName is the file name of the manifest while a backup is unfinished. A new backup may overwrite an old one only
// if this file exists.
//
// A missing manifest would not prove that a backup is unfinished: somebody may have deleted the manifest of a finished
// backup.
const draftName = manifestName + partSuffix

// CheckTarget accepts a directory that is missing, empty, or has an unfinished backup.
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
		if !unfinished || e.Name() != draftName && !shardFile.MatchString(e.Name()) {
			return fmt.Errorf("each backup needs a directory of its own: %s: %w", filepath.Join(dir, e.Name()), fs.ErrExist)
		}
	}
	return err
}

// Begin prepares dir for a new backup.
func Begin(dir string) error {
	if err := CheckTarget(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, draftName), nil, 0o600); err != nil {
		return err
	}
	return removeShards(dir)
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

// complete stores the manifest atomically, after the other files are on disk.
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

// Remove deletes the files of a backup. It also deletes the directory, if no other files are left in it.
//
// The manifest is deleted last. If Remove is interrupted, the next run can then still recognize the directory as a
// backup.
func Remove(dir string) error {
	if err := removeShards(dir); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, manifestName)); err != nil {
		return err
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return err
	}
	return os.Remove(dir)
}

// A Stored describes a finished backup on disk.
type Stored struct {
	Dir string
	*Manifest
}

// List returns the backups in the directories below parent, newest first. For each directory that it skips,
// `skipped` holds the reason.
func List(parent string) (backups []Stored, skipped []error, err error) {
	entries, err := os.ReadDir(parent)
	for _, e := range entries {
		if dir := filepath.Join(parent, e.Name()); e.IsDir() {
			if m, err := Read(dir); err != nil {
				skipped = append(skipped, err)
			} else {
				backups = append(backups, Stored{dir, m})
			}
		}
	}
	slices.SortFunc(backups, func(a, b Stored) int { return cmp.Or(b.Started.Compare(a.Started), cmp.Compare(b.Dir, a.Dir)) })
	return backups, skipped, err
}
