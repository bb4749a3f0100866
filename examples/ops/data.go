package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/internal/opsconn"
)

func backup(s *session) work {
	var o admin.BackupOptions
	s.flags.Var((*byteCount)(&o.BytesPerSecond), "rate", "limit in `bytes` per second, such as 10mb")
	s.flags.BoolVar(&o.Compress, "compress", false, "store the files with gzip; releases without this flag cannot read them")
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) { return s.admin.Backup(ctx, args[0], o) })
}

func verify(s *session) work {
	return func(ctx context.Context, args []string) error {
		info, err := admin.VerifyFiles(ctx, args)
		if err != nil {
			return err
		}
		verdict, code := "intact", error(nil)
		if len(info.EmptySlots) > 0 {
			verdict = "readable, but probably only a part of a cluster"
			if len(info.Files) > 1 { // one file is checked for its own sake
				code = exitCode(exitWarning)
			}
		}
		if info.Doubtful && len(info.EmptySlots) == 0 {
			verdict, code = "readable, but perhaps incomplete", exitCode(exitWarning)
		}
		if len(info.Unchecked) > 0 {
			verdict, code = "checked only in part", exitCode(exitWarning)
		}
		written := "an unknown time"
		if !info.Started.IsZero() {
			written = info.Started.Format(time.RFC3339)
		}
		reword(info.Warnings)
		return cmp.Or(s.table(info, func(w io.Writer) {
			fmt.Fprintf(w, "%s: %d keys in %d files, %s, of %s\n", verdict, info.Keys, len(info.Files), size(info.Bytes), written)
			for _, text := range info.Warnings {
				fmt.Fprintln(w, "  warning:", text)
			}
		}), code)
	}
}

func prune(s *session) work {
	var keep admin.Retention
	s.flags.IntVar(&keep.Last, "last", 7, "keep this many intact backups")
	s.flags.Var((*duration)(&keep.Within), "within", "also keep the backups that are younger than this `duration`, such as 7d")
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) { return admin.Prune(ctx, args[0], keep) })
}

func (s *session) copyFlags(o *admin.CopyOptions) {
	s.flags.Var((*byteCount)(&o.BytesPerSecond), "rate", "limit in `bytes` per second, such as 10mb")
	s.flags.BoolVar(&o.AllowEviction, "allow-eviction", false, "fill masters up to their maxmemory, and go on if either side evicts keys")
	s.flags.BoolVar(&o.SkipUnsupported, "skip-unsupported", false, "leave out the keys that the cluster cannot hold")
}

func restore(s *session) work {
	var o admin.RestoreOptions
	s.copyFlags(&o.CopyOptions)
	s.flags.Func("slots", "restore only the keys of these `slots`, into a cluster that may be in use", func(text string) (err error) {
		if o.Slots, err = admin.ParseSlots(text); err == nil && len(o.Slots) == 0 {
			return errors.New("want slots, such as 0-5460")
		}
		return err
	})
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		return s.admin.RestoreWith(ctx, args, o)
	})
}

func importKeys(s *session) work {
	var o admin.ImportOptions
	s.copyFlags(&o.CopyOptions)
	s.flags.StringVar(&o.Match, "match", "", "copy only the keys that match this `pattern`")
	s.flags.BoolVar(&o.Replace, "replace", false, "overwrite keys that differ")
	s.flags.BoolVar(&o.DeleteExtra, "delete-extra", false, "delete the keys that match and that the source does not have")
	s.flags.BoolVar(&o.CompareOnly, "compare-only", false, "write nothing")
	sourceOptions := s.sourceFlags()
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		o.DB = s.connection.Database()
		o.ToDB0 = s.connection.DB != nil && o.DB == 0
		o.SkipOtherDBs, _ = opsconn.URLParts(args[0])
		if o.Match == "" && s.given["match"] != nil && (o.DeleteExtra || o.Replace) {
			return nil, s.usage(`-match is empty, so -replace or -delete-extra would apply to all keys: write -match "*" if you mean that`)
		}
		if o.CompareOnly {
			s.unused("beside -compare-only", "replace", "delete-extra", "allow-eviction")
		}
		source, err := sourceOptions(args[0])
		if err != nil {
			return nil, err
		}
		return s.admin.Import(ctx, source, o)
	})
}
