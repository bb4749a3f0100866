package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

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

	// SkipUnsupported leaves out the keys that the cluster cannot hold, such as a vector set on a server without this
	// type. A Progress event names each of them. By default, such keys are refused with [ErrDataAtRisk].
	SkipUnsupported bool
}

// Restore plans to load a backup into the cluster. The parameter `dir` names the directory that Backup has written, an
// RDB file, or a directory of RDB files such as that of "redis-cli --cluster backup". It reads no append-only
// file, and refuses a directory in which such a file is newer than the RDB file.
//
// The cluster may have another number of shards than the backup, and run another product or version. Restore verifies
// the backup first, and checks that the cluster can hold every key: see CopyOptions.SkipUnsupported. At the end it
// checks that all keys exist. Keys keep their expiry times, so a key that has expired since the backup is not restored.
//
// The cluster must be empty, or Restore returns [ErrNotEmpty]. The exception is a cluster with an interrupted restore
// of the same backup: Restore then resumes the work. It recognizes this case by the key "slotmesh:restore", which
// exists until the restore is complete.
func (a *Admin) Restore(ctx context.Context, dir string, opts CopyOptions) (*Plan, error) {
	return a.RestoreFiles(ctx, []string{dir}, opts)
}

// RestoreFiles is like Restore, but loads several RDB files, or directories of them, as one backup. No key may be in
// more than one file.
func (a *Admin) RestoreFiles(ctx context.Context, paths []string, opts CopyOptions) (*Plan, error) {
	b, err := archive.Open(ctx, paths)
	if err = cmp.Or(err, checkRate(opts.BytesPerSecond)); err != nil {
		return nil, failed("restore", err)
	}
	return a.plan(ctx, "restore", func(p *Plan, c *survey.Cluster) error {
		resumes, err := keycopy.CheckRestorable(ctx, c, b.Manifest)
		if err != nil {
			return err
		}
		existing := existingLibraries(ctx, c)
		capacity, err := keycopy.NewCapacity(ctx, a.surveyor, c)
		if err != nil {
			return err
		}
		content, err := capacity.Examine(ctx, b)
		if err != nil {
			return err
		}
		for _, s := range content.Files {
			if s.Unread != "" {
				return fmt.Errorf("%s: %s: use a newer release of slotmesh, or start a server from a copy of the file: %w", s.File, s.Unread, errors.ErrUnsupported)
			}
			p.step("restore %d keys from %s to %s, written by %s %s", s.Keys+s.OtherDBKeys, s.File, databases(s.Databases), s.Server, when(cmp.Or(s.Written(), b.Started)))
			p.Warnings = append(p.Warnings, omissions(s)...)
		}
		p.Warnings = append(p.Warnings, b.Doubts...)
		if len(b.EmptySlots) > 0 {
			p.warn("%s", emptySlotsWarning(b.EmptySlots))
		}
		if content.Expired > 0 {
			p.warn("%d of the keys have expired since, and will not be restored", content.Expired)
		}
		if !resumes && !opts.AllowEviction { // the keys of an earlier run would count twice
			if err := content.CheckMemory(c); err != nil {
				return err
			}
		}
		if len(content.Libraries) > 0 {
			for _, name := range existing {
				p.warn("the library %q will be replaced if the backup has one with this name", name)
			}
		}
		p.warnOfLibraries(c, content.Libraries)
		p.warnOfLibraryConflicts(content.Libraries)
		p.step("check that all keys exist")
		p.restore(b, content, capacity, opts)
		return p.accept(&content.Preview, capacity, opts)
	})
}

// when tells the time of a snapshot, and its age.
func when(at time.Time) string {
	const day = 24 * time.Hour
	switch age := time.Since(at).Round(time.Second); {
	case at.IsZero():
		return "at an unknown time"
	case age < 0:
		return fmt.Sprintf("at %s, which is ahead of this machine's clock", at.Format(time.RFC3339))
	case age >= 2*day:
		return fmt.Sprintf("at %s, %d days ago", at.Format(time.RFC3339), age/day)
	default:
		return fmt.Sprintf("at %s, %v ago", at.Format(time.RFC3339), age)
	}
}

func existingLibraries(ctx context.Context, c *survey.Cluster) (names []string) {
	for _, master := range c.Masters() {
		// Ignore errors: the ACL user may lack the permission for FUNCTION. A backup without functions can be restored
		// anyway.
		libraries, _ := member.Libraries(ctx, master)
		names = append(names, slices.Sorted(maps.Keys(libraries))...)
	}
	return names
}

var valkeyAPI = regexp.MustCompile(`\bserver\.(register_function|call|pcall)\b`)

func (p *Plan) warnOfLibraries(c *survey.Cluster, sources []string) {
	onRedis := slices.ContainsFunc(c.Up(), func(n *survey.Node) bool { return !n.Info.IsValkey() })
	if onRedis && slices.ContainsFunc(sources, valkeyAPI.MatchString) {
		p.warn(`a library of functions uses the Lua object "server", which only Valkey has: write "redis" instead`)
	}
}

var libraryName = regexp.MustCompile(`^#!.*\sname=(\S+)`)

// warnOfLibraryConflicts names the libraries that have more than one of the sources, which must all differ.
func (p *Plan) warnOfLibraryConflicts(sources []string) {
	versions := map[string]int{}
	for _, source := range sources {
		if match := libraryName.FindStringSubmatch(source); match != nil {
			versions[match[1]]++
			if versions[match[1]] == 2 {
				p.warn("the files have different code for the library %q, and all masters get only one version: load the right one afterwards", match[1])
			}
		}
	}
}

// accept adds the warnings of a preview to the plan. It returns an error if keys would be left out without consent.
func (p *Plan) accept(preview *keycopy.Preview, capacity *keycopy.Capacity, opts CopyOptions) error {
	if preview.Converted > 0 {
		p.warn("%d keys get an encoding that this cluster reads; streams among them lose the state of XADD IDMP, and when their consumers were last active",
			preview.Converted)
	}
	if preview.Misfits > 0 && !opts.SkipUnsupported {
		return capacity.Refusal(preview)
	} else if preview.Misfits > 0 {
		p.warn("%d keys will be left out, because this cluster cannot hold them: %s", preview.Misfits, preview.DescribeMisfits())
	}
	return nil
}

func (r *reporter) skipped(key, obstacle string) {
	r.report(Progress{Key: key, Note: fmt.Sprintf("key %.200q is left out: it has %s", key, obstacle)})
}

func (p *Plan) restore(b archive.Stored, content *keycopy.Content, capacity *keycopy.Capacity, opts CopyOptions) {
	// Verify the backup again, because its files may have changed since the plan was made. A damaged value must not be
	// sent to a server.
	p.do("verify the backup", func(ctx context.Context) error { _, err := b.Verify(ctx); return err })
	var began keycopy.Servers
	p.count("restore keys", content.Keys, "keys", func(ctx context.Context, r *reporter) error {
		return p.admin.withTarget(ctx, capacity, 0, opts, func(t *keycopy.Target) (err error) {
			if began, err = t.Servers(ctx); err != nil {
				return err
			}
			t.Advance, t.Skipped = r.advance, r.skipped
			return t.Restore(ctx, b, content.Libraries)
		})
	})
	p.count("check keys", content.Keys, "keys", func(ctx context.Context, r *reporter) error {
		return p.admin.withTarget(ctx, capacity, 0, opts, func(t *keycopy.Target) error {
			t.Advance = r.advance
			gone, err := t.Confirm(ctx, b, began)
			if gone > 0 && opts.AllowEviction {
				r.note(fmt.Sprintf("%d keys have expired or were evicted", gone))
			} else if gone > 0 {
				r.note(fmt.Sprintf("%d keys have expired since the backup", gone))
			}
			if len(b.EmptySlots) > 0 { // the plan may have scrolled out of sight
				r.note("warning: " + emptySlotsWarning(b.EmptySlots))
			}
			return err
		})
	})
}

// withTarget connects a keycopy.Target, which writes keys to the database db, and passes it to the function `use`.
func (a *Admin) withTarget(ctx context.Context, capacity *keycopy.Capacity, db int, opts CopyOptions, use func(*keycopy.Target) error) error {
	nodes, err := a.members(ctx)
	if err != nil {
		return err
	}
	o := slotmesh.Options{Dialer: a.opts.Dialer, CredentialsProviderContext: a.opts.CredentialsProviderContext}
	working := map[string]string{} // the slot map may have another name of a node than the one that works from here
	for _, n := range nodes {
		o.Addrs = append(o.Addrs, n.Dialed())
		for _, addr := range n.Addrs() {
			working[addr] = n.Dialed()
		}
	}
	o.Translate = func(addr string) string { return cmp.Or(working[addr], a.opts.Translate(addr)) }
	t := &keycopy.Target{
		Surveyor: a.surveyor, Capacity: capacity, DB: db, Pace: retry.Pace{PerSecond: opts.BytesPerSecond},
		AllowEviction: opts.AllowEviction, SkipUnsupported: opts.SkipUnsupported,
		Open: func(db int) (keycopy.Store, error) { o.DB = db; return a.openStore(ctx, o) },
	}
	if t.Store, err = t.Open(db); err != nil {
		return err
	}
	defer t.Close()
	return use(t)
}

// openStore returns a Store whose client uses RESP2, and whose timeouts and limits allow large keys.
func (a *Admin) openStore(ctx context.Context, o slotmesh.Options) (keycopy.Store, error) {
	o.Protocol, o.ReadTimeout, o.WriteTimeout = 2, cmp.Or(o.ReadTimeout, a.opts.Patience), cmp.Or(o.WriteTimeout, a.opts.Patience)
	o.Limits.BulkBytes, o.Limits.ReplyBytes = cmp.Or(o.Limits.BulkBytes, -1), cmp.Or(o.Limits.ReplyBytes, -1)
	client, err := slotmesh.New(ctx, o)
	return keycopy.Store{Client: client, Patience: a.opts.Patience}, err
}
