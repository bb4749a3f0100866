package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/archive"
	"github.com/slotmesh/slotmesh/admin/internal/keycopy"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// ErrInvalidBackup means that a backup is unfinished, damaged, or in the format of a later release.
var ErrInvalidBackup = archive.ErrInvalid

// BackupOptions are the options of Backup.
type BackupOptions struct {
	// BytesPerSecond limits the speed of the transfer. Defaults to no limit. A low limit has a cost: a node needs
	// extra memory for as long as the transfer lasts.
	BytesPerSecond int64
}

// Backup plans to save all shards in dir, one after the other. It reads from replicas where possible. It requests the
// data over the network, as a replica does, so it needs no access to the files of the nodes.
//
// Each shard is saved as a snapshot, and each snapshot is taken at a different moment. If a key exists from the start
// of the backup to its end, the backup contains that key. Backup returns an error if slots are moving.
//
// The directory must be new, be empty, or contain an interrupted backup. For any other directory, the error wraps
// [fs.ErrExist]. An interrupted backup is redone from the start.
func (a *Admin) Backup(ctx context.Context, dir string, opts BackupOptions) (*Plan, error) {
	return a.plan(ctx, "backup", func(p *Plan, c *survey.Cluster) error {
		if err := cmp.Or(checkRate(opts.BytesPerSecond), archive.CheckTarget(dir), archive.CheckStill(c)); err != nil {
			return err
		}
		for _, master := range c.Serving() {
			source := archive.Source(c, master, 0)
			p.step("save %s with %d keys from %v", slotset.Describe(c.SlotsOf(master)), master.Info.Keys(), source)
			if source == master {
				p.warn("%v has no replica with its data, so the master itself forks", master)
			}
			if total := source.Info.Int("total_system_memory"); total > 0 && 2*source.Info.Int("used_memory_rss") > total {
				p.warn("%v uses more than half of the memory of its machine, and a snapshot under writes can double this", source)
			}
		}
		p.step("verify the files and write the manifest in %s", dir)
		p.count("save shards", 0, "bytes", func(ctx context.Context, r *reporter) error { return a.backup(ctx, dir, opts, r) })
		if err := keycopy.CheckComplete(ctx, c); retry.IsFinal(err) { // other errors may be temporary; the plan checks again when it runs
			return err
		}
		return nil
	})
}

func checkRate(perSecond int64) error {
	if perSecond < 0 {
		return errors.New("BytesPerSecond must not be negative")
	}
	return nil
}

func (a *Admin) backup(ctx context.Context, dir string, opts BackupOptions, r *reporter) error {
	var c *survey.Cluster
	if err := a.surveyor.Until(ctx, func(now *survey.Cluster) error {
		if err := archive.CheckStill(now); err != nil {
			return err
		}
		c = now
		return keycopy.CheckComplete(ctx, c) // a Restore may have begun and failed since the plan was made
	}); err != nil {
		return err
	}
	if err := archive.Begin(dir); err != nil {
		return err
	}
	m := archive.Manifest{Started: time.Now().UTC()}
	fetcher := archive.Fetcher{Surveyor: a.surveyor, Dir: dir, Pace: retry.Pace{PerSecond: opts.BytesPerSecond}, Received: r.advance}
	for i, master := range c.Where(func(n *survey.Node) bool { return len(c.SlotsOf(n)) > 0 }) {
		shard, err := fetcher.Fetch(ctx, archive.FileName(i), c.SlotsOf(master))
		if err != nil {
			return err
		}
		for _, text := range omissions(shard) {
			r.note(text)
		}
		m.Shards = append(m.Shards, shard)
	}
	m.Finished = time.Now().UTC()
	return m.Write(dir)
}

// omissions describes the data in the shard's backup file that Restore cannot restore. Depending on the kind of data,
// Restore skips it or refuses the whole file.
func omissions(s archive.Shard) (texts []string) {
	if s.StrayKeys > 0 {
		texts = append(texts, fmt.Sprintf("%s has %d stray keys of other shards' slots, which Restore skips", s.File, s.StrayKeys))
	}
	if s.OtherDBKeys > 0 {
		texts = append(texts, fmt.Sprintf("%s has %d keys outside database 0, so Restore refuses it", s.File, s.OtherDBKeys))
	}
	if s.ModuleData {
		texts = append(texts, s.File+" has data of modules that belongs to no key, such as indexes, which Restore skips")
	}
	return texts
}

// BackupInfo describes a backup.
type BackupInfo struct {
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished"`
	Files    []string  `json:"files"` // one RDB file for each shard, within the directory
	Keys     int64     `json:"keys"`
	Bytes    int64     `json:"bytes"`
}

// Verify reads the whole backup in dir. It checks the manifest, and the size, structure and checksums of each
// file. If a check fails, the error wraps [ErrInvalidBackup] and gives the reason.
func Verify(ctx context.Context, dir string) (*BackupInfo, error) {
	m, err := archive.Read(dir)
	if err == nil {
		err = m.Verify(ctx, dir)
	}
	if err != nil {
		return nil, failed("verify", err)
	}
	return describeBackup(m), nil
}

func describeBackup(m *archive.Manifest) *BackupInfo {
	info := &BackupInfo{Started: m.Started, Finished: m.Finished}
	for _, s := range m.Shards {
		info.Files, info.Keys, info.Bytes = append(info.Files, s.File), info.Keys+s.Keys, info.Bytes+s.Bytes
	}
	return info
}

// Retention says which backups Prune keeps. A backup stays if either rule applies.
type Retention struct {
	Last   int           // keep this many of the newest intact backups; at least 1
	Within time.Duration // keep the backups that are younger than this
}

// Prune plans to delete old backups. Each backup is a subdirectory of `parent`, and all backups must come from the
// same cluster. Files that are not part of a backup are left alone.
//
// Prune first verifies the newest backups. A damaged backup does not count towards Retention.Last, so it cannot take
// the place of an intact one.
func Prune(ctx context.Context, parent string, keep Retention) (*Plan, error) {
	if keep.Last < 1 || keep.Within < 0 {
		return nil, failed("prune", errors.New("Retention.Last must be at least 1, and Retention.Within must not be negative"))
	}
	found, err := archive.List(parent)
	p := &Plan{Operation: "prune", Steps: []Step{}}
	for _, dir := range found.Remnants {
		p.step("delete %s, which an interrupted Prune has left", dir)
		p.do("delete "+dir, func(ctx context.Context) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return archive.RemoveRemnant(dir)
		})
	}
	var kept []archive.Stored
	for _, b := range found.Backups {
		if len(kept) < keep.Last {
			if err := b.Verify(ctx, b.Dir); err != nil {
				found.Skipped = append(found.Skipped, err)
			} else {
				kept = append(kept, b)
			}
		} else if time.Since(b.Started) >= keep.Within {
			p.step("delete %s of %s", b.Dir, b.Started.Format(time.RFC3339))
			p.do("delete "+b.Dir, func(ctx context.Context) error { return removeBackup(ctx, b, kept) })
		}
	}
	for _, reason := range found.Skipped {
		p.warn("left alone: %v", reason)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, failed("prune", err)
	}
	return p, nil
}

// removeBackup deletes the backup `old`. As a precaution, it first checks that `old` and the backups in `kept` have
// not changed since the plan was made.
func removeBackup(ctx context.Context, old archive.Stored, kept []archive.Stored) error {
	if _, err := archive.Read(old.Dir); errors.Is(err, fs.ErrNotExist) || ctx.Err() != nil {
		return ctx.Err()
	}
	for _, b := range append([]archive.Stored{old}, kept...) {
		if now, err := archive.Read(b.Dir); err != nil || now.ID != b.ID {
			return fmt.Errorf("%s has changed since the plan was made: plan Prune again", b.Dir)
		}
	}
	return archive.Remove(old.Dir)
}
