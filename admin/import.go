package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin/internal/keycopy"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// ImportOptions are the options of Import.
type ImportOptions struct {
	CopyOptions

	// Match selects keys with a pattern, as in SCAN. Defaults to all keys.
	Match string

	// Replace decides what happens if a key exists on both sides and its values or TTLs differ. If Replace is true,
	// the key in this cluster is overwritten. By default it is left unchanged.
	Replace bool

	// DeleteExtra deletes keys from this cluster if they do not exist at the source. Keys that do not match the
	// pattern in the field Match are kept. By default, Import deletes nothing.
	DeleteExtra bool

	// CompareOnly makes Import report the differences without writing or deleting anything.
	CompareOnly bool
}

// A DifferenceError means that Import has finished, but the source and this cluster still differ. Each key that
// differs is reported in a Progress event.
type DifferenceError struct {
	Missing   int64  // keys that only the source has
	Different int64  // keys whose value or TTL differs, plus function libraries that differ
	Extra     int64  // keys that only this cluster has; counted only if CompareOnly is set
	Example   string // one of these keys
}

// Error returns a message with the numbers of missing, different and extra keys, and with advice on how to fix the
// difference.
func (e *DifferenceError) Error() string {
	return fmt.Sprintf("%d keys are missing, %d differ and %d are extra, such as %.200q: stop the writes to the source, and run Import with Replace",
		e.Missing, e.Different, e.Extra, e.Example)
}

var errEmptySource = fmt.Errorf("%w: the source is empty, so DeleteExtra would delete all keys that match", ErrDataAtRisk)

// Import plans to copy keys and functions from a single server or another cluster. Keys keep their types and TTLs.
// Clients may keep using both the source and this cluster. Import changes nothing at the source, and reads only from
// masters.
//
// Import is not replication: if a key changes at the source after it was copied, the copy is not updated. To detect
// this, the plan ends by comparing the source with this cluster. If they differ, Run returns a [*DifferenceError]. A
// second run writes only the differences.
func (a *Admin) Import(ctx context.Context, source slotmesh.Options, opts ImportOptions) (*Plan, error) {
	// Read only from the masters of the source. A replica may lack a key, and DeleteExtra would then wrongly delete
	// that key at the target. A cached reply can be outdated in the same way.
	var masters slotmesh.ReadFrom
	source.AllowStandalone, source.ReadFrom, source.Hedge, source.Cache = true, masters, 0, nil
	return a.plan(ctx, "import", func(p *Plan, c *survey.Cluster) error {
		keys, err := p.countSource(ctx, source)
		if err = cmp.Or(checkRate(opts.BytesPerSecond), c.Covered(), err); err != nil {
			return err
		}
		// Take no lock, so that the cluster can be scaled during a long import. Scaling does not disturb the import,
		// because the clients that copy the keys follow moving slots.
		p.locked = nil
		if !opts.CompareOnly {
			p.step("copy the functions, and those of the %d keys of the source that match %q", keys, cmp.Or(opts.Match, "*"))
			p.importKeys("copy keys", keys, source, opts, func(ctx context.Context, im *keycopy.Import, _ *reporter) error { return im.Copy(ctx) })
			if opts.DeleteExtra && keys == 0 {
				return errEmptySource
			} else if opts.DeleteExtra {
				p.warn("keys of this cluster that match and that the source does not have will be deleted")
			}
			if opts.Replace {
				p.warn("keys of this cluster that differ from the source will be overwritten")
			}
		}
		p.step("compare both sides")
		p.importKeys("compare keys", keys, source, opts, opts.compareSides)
		return nil
	})
}

func (p *Plan) countSource(ctx context.Context, source slotmesh.Options) (int64, error) {
	store, err := p.admin.openStore(ctx, source)
	if err != nil {
		return 0, fmt.Errorf("source: %w", err)
	}
	defer store.Client.Close()
	keys, others, err := store.Count(ctx, source.DB)
	if others > 0 {
		p.warn("the source has %d keys outside database %d, which this plan neither copies nor compares", others, source.DB)
	}
	return keys, err
}

func (p *Plan) importKeys(phase string, keys int64, source slotmesh.Options, opts ImportOptions,
	run func(context.Context, *keycopy.Import, *reporter) error) {
	if opts.Match != "" {
		keys = 0 // the total for progress reports is unknown, because only some keys match
	}
	p.copyKeys(phase, keys, opts.CopyOptions, func(ctx context.Context, t *keycopy.Target, r *reporter) error {
		store, err := p.admin.openStore(ctx, source)
		if err != nil {
			return fmt.Errorf("source: %w", err)
		}
		defer store.Client.Close()
		return run(ctx, &keycopy.Import{Target: t, Source: store, Match: opts.Match, Replace: opts.Replace, Advance: r.advance}, r)
	})
}

func (o ImportOptions) compareSides(ctx context.Context, im *keycopy.Import, r *reporter) error {
	libraries, err := im.DifferentLibraries(ctx)
	if err = cmp.Or(err, member.AwaitReplicas(ctx, im.Surveyor)); err != nil {
		return err
	}
	found := DifferenceError{Different: int64(len(libraries)), Example: cmp.Or(libraries...)}
	for _, name := range libraries {
		r.note(fmt.Sprintf("library %q differs", name))
	}
	err = im.Compare(ctx, func(d keycopy.Difference) {
		count, verb := &found.Different, "differs"
		if d.Missing {
			count, verb = &found.Missing, "is missing"
		}
		*count, found.Example = *count+1, d.Key
		r.report(Progress{Key: d.Key, Note: fmt.Sprintf("key %.200q %s", d.Key, verb)})
	})
	if err != nil {
		return err
	}
	deletes := o.DeleteExtra && !o.CompareOnly
	if deletes { // refuse an empty source, or DeleteExtra would delete all matching keys; someone may have flushed the source after the plan was made
		if keys, err := im.Source.Client.DBSize(ctx).Result(); err != nil || keys == 0 {
			return cmp.Or(err, errEmptySource)
		}
	}
	err = im.Extra(ctx, deletes, func(key string) {
		if o.CompareOnly {
			found.Extra, found.Example = found.Extra+1, cmp.Or(found.Example, key)
		}
		r.report(Progress{Key: key, Note: fmt.Sprintf("key %.200q is not in the source", key)})
	})
	if err == nil && found.Missing+found.Different+found.Extra > 0 {
		return &found
	}
	return err
}
