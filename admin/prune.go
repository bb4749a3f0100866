package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/archive"
)

// Retention says which backups Prune keeps. A backup stays if either rule applies.
type Retention struct {
	Last   int           // keep this many of the newest intact backups; at least 1
	Within time.Duration // keep the backups that are younger than this
}

// Prune plans to delete old backups, which are the subdirectories of `parent`. It leaves other files alone, and deletes an
// unfinished backup a day after its last write.
//
// The rules apply to each cluster by itself, so the last backups of a cluster that no longer exists stay. Backups come
// from the same cluster if they have most nodes in common. A damaged or incomplete backup does not take the place of a
// better one.
//
// A master can lose its data without a trace. So Prune also keeps the newest backup in which a shard has more than twice
// as many keys as in any later backup that stays.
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
	for _, dir := range found.Abandoned {
		p.step("delete %s, an unfinished backup that nothing has written to for a day", dir)
		p.do("delete "+dir, func(ctx context.Context) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return archive.RemoveAbandoned(dir)
		})
	}
	clusters := found.ByCluster()
	if len(clusters) > 1 {
		p.warn("%s has the backups of %d clusters, and the newest of each are kept", parent, len(clusters))
	}
	for _, backups := range clusters {
		p.prune(ctx, backups, keep)
	}
	for _, reason := range found.Skipped {
		p.warn("left alone: %v", reason)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, failed("prune", err)
	}
	return p, nil
}

// prune adds the steps for the backups of one cluster, which are sorted from new to old.
func (p *Plan) prune(ctx context.Context, backups []archive.Stored, keep Retention) {
	var kept []archive.Stored
	for _, b := range backups {
		successors := slices.DeleteFunc(slices.Clone(kept), func(newer archive.Stored) bool { return !newer.Replaces(b.Manifest) })
		surplus := len(successors) >= keep.Last
		if surplus && time.Since(b.Started) < keep.Within {
			continue
		}
		if s, found := shrunkShard(b, kept); !surplus || found {
			files, err := b.Verify(ctx)
			if err != nil {
				p.warn("left alone: %v", err)
				continue
			}
			kept = append(kept, b)
			if surplus {
				p.warn("%s stays, because the later backups have less than half of its %d keys of the slots %.100s: delete this directory if that is no loss", b.Dir, s.Keys+s.OtherDBKeys, s.Slots)
			}
			if len(b.Lacks) > 0 {
				p.warn("%s is incomplete, and replaces no complete backup", b.Dir)
			}
			if slices.ContainsFunc(files, func(s archive.Shard) bool { return s.Unread != "" }) {
				p.warn("%s counts as intact by its checksums, but Restore of it needs a newer release of slotmesh", b.Dir)
			}
		} else {
			p.step("delete %s of %s", b.Dir, b.Started.Format(time.RFC3339))
			p.do("delete "+b.Dir, func(ctx context.Context) error { return removeBackup(ctx, b, successors) })
		}
	}
}

// shrunkShard returns a shard of which each of the later backups has less than half as many keys.
func shrunkShard(b archive.Stored, later []archive.Stored) (_ archive.Shard, found bool) {
	for _, s := range b.Shards {
		if !slices.ContainsFunc(later, func(newer archive.Stored) bool { return 2*newer.KeysAround(s.Slots) >= s.Keys+s.OtherDBKeys }) {
			return s, true
		}
	}
	return archive.Shard{}, false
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
