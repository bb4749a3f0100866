package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin/internal/archive"
	"github.com/slotmesh/slotmesh/admin/internal/keycopy"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// CopyOptions says how Restore and Import write keys.
type CopyOptions struct {
	// BytesPerSecond limits the speed of the copy. It counts the bytes of the values that are written. For Import, it
	// also counts the values that are read from the source. Defaults to no limit.
	BytesPerSecond int64

	// AllowEviction lets the copy continue even if a master exceeds 90 % of its maxmemory. Use it only for caches.
	AllowEviction bool
}

// Restore plans to load the backup in dir into the cluster. The cluster need not have the same number of shards as the
// backup. Restore verifies the backup first, and checks at the end that all keys exist. Keys keep their expiry times,
// so a key that has expired since the backup is not restored.
//
// The cluster must be empty, or Restore returns [ErrNotEmpty]. The exception is a cluster with an interrupted restore
// of the same backup: Restore then resumes the work. It recognizes this case by the key "slotmesh:restore", which
// exists until the restore is complete.
func (a *Admin) Restore(ctx context.Context, dir string, opts CopyOptions) (*Plan, error) {
	return a.plan(ctx, "restore", func(p *Plan, c *survey.Cluster) error {
		m, err := archive.Read(dir)
		if err = cmp.Or(err, checkRate(opts.BytesPerSecond)); err != nil {
			return err
		}
		if err := keycopy.CheckRestorable(ctx, c, m); err != nil {
			return err
		}
		for _, s := range m.Shards {
			if s.OtherDBKeys > 0 {
				return fmt.Errorf("%w: %s has keys outside database 0: start servers from the files instead", ErrDataAtRisk, s.File)
			}
			p.step("restore %d keys from %s, written by %s", s.Keys, s.File, s.Server)
			p.Warnings = append(p.Warnings, omissions(s)...)
		}
		for _, master := range c.Masters() {
			// Ignore errors: the ACL user may lack the permission for FUNCTION. A backup without functions can be
			// restored anyway.
			libraries, _ := member.Libraries(ctx, master)
			for _, name := range slices.Sorted(maps.Keys(libraries)) {
				p.warn("the library %q will be replaced if the backup has one with this name", name)
			}
		}
		p.step("check that all keys exist")
		p.restore(archive.Stored{Dir: dir, Manifest: m}, opts)
		return m.Verify(ctx, dir)
	})
}

func (p *Plan) restore(b archive.Stored, opts CopyOptions) {
	keys := describeBackup(b.Manifest).Keys
	// Verify the backup again, because its files may have changed since the plan was made. A damaged value must not be
	// sent to a server.
	p.do("verify the backup", func(ctx context.Context) error { return b.Verify(ctx, b.Dir) })
	p.copyKeys("restore keys", keys, opts, func(ctx context.Context, t *keycopy.Target, r *reporter) error {
		return t.Restore(ctx, b, r.advance)
	})
	p.copyKeys("check keys", keys, opts, func(ctx context.Context, t *keycopy.Target, r *reporter) error {
		gone, err := t.Confirm(ctx, b, r.advance)
		if gone > 0 && opts.AllowEviction {
			r.note(fmt.Sprintf("%d keys have expired or were evicted", gone))
		} else if gone > 0 {
			r.note(fmt.Sprintf("%d keys have expired since the backup", gone))
		}
		return err
	})
}

// copyKeys adds an action to the plan. The action creates a keycopy.Target, which writes keys to the cluster, and
// passes this Target to the function `run`.
func (p *Plan) copyKeys(phase string, keys int64, opts CopyOptions, run func(context.Context, *keycopy.Target, *reporter) error) {
	a := p.admin
	p.count(phase, keys, "keys", func(ctx context.Context, r *reporter) error {
		nodes, err := a.members(ctx)
		if err != nil {
			return err
		}
		o := slotmesh.Options{Dialer: a.opts.Dialer, Translate: a.opts.Translate, CredentialsProviderContext: a.opts.CredentialsProviderContext}
		for _, n := range nodes {
			o.Addrs = append(o.Addrs, n.Dialed())
		}
		store, err := a.openStore(ctx, o)
		if err != nil {
			return err
		}
		defer store.Client.Close()
		pace := retry.Pace{PerSecond: opts.BytesPerSecond}
		return run(ctx, &keycopy.Target{Store: store, Surveyor: a.surveyor, Pace: pace, AllowEviction: opts.AllowEviction}, r)
	})
}

// openStore returns a Store whose client uses RESP2 and timeouts long enough for large keys.
func (a *Admin) openStore(ctx context.Context, o slotmesh.Options) (keycopy.Store, error) {
	o.Protocol, o.ReadTimeout, o.WriteTimeout = 2, cmp.Or(o.ReadTimeout, a.opts.Patience), cmp.Or(o.WriteTimeout, a.opts.Patience)
	client, err := slotmesh.New(ctx, o)
	return keycopy.Store{Client: client, Patience: a.opts.Patience}, err
}
