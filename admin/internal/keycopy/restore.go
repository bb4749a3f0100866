package keycopy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/archive"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/rdb"
)

// markerKey is the name of a key that exists in the cluster while a restore is unfinished. Its value is the ID of the
// backup. If a later Restore finds the cluster not empty, the marker proves that the keys come from the same backup.
// That Restore may then continue.
const markerKey = "slotmesh:restore"

// CheckRestorable returns an error unless the cluster is empty or holds an unfinished restore of the same backup.
func CheckRestorable(ctx context.Context, c *survey.Cluster, m *archive.Manifest) error {
	if err := c.Covered(); err != nil {
		return err
	}
	marker, err := c.Owner[hashtag.Slot(markerKey)].Do(ctx, "GET", markerKey)
	if err != nil || marker.Text == m.ID {
		return err
	}
	if marker.Text != "" {
		return retry.Finalf("the cluster is %w: it has an unfinished restore of another backup", member.ErrNotEmpty)
	}
	if full := c.Where(func(n *survey.Node) bool { return n.IsMaster() && n.Info.Keys() > 0 }); len(full) > 0 {
		return retry.Finalf("the cluster is %w: %v have keys", member.ErrNotEmpty, full)
	}
	return nil
}

// CheckComplete returns an error if a restore is unfinished, that is, if markerKey exists. This error is not retried
// (see retry.Finalf). CheckComplete also fails if the node does not answer. If the ACL user may not read markerKey,
// the result is nil.
func CheckComplete(ctx context.Context, c *survey.Cluster) error {
	marker, err := c.Owner[hashtag.Slot(markerKey)].Do(ctx, "EXISTS", markerKey)
	switch {
	case link.Refused(err, "NOPERM"):
		return nil
	case marker.Int > 0:
		return retry.Finalf("the cluster has an unfinished restore: run Restore again, or delete the key %s", markerKey)
	}
	return err
}

// Restore writes the keys and the function libraries of a backup to the target. It never overwrites a key.
func (t *Target) Restore(ctx context.Context, b archive.Stored, advance func(keys int64)) error {
	if err := t.Surveyor.Until(ctx, func(c *survey.Cluster) error { return CheckRestorable(ctx, c, b.Manifest) }); err != nil {
		return err
	}
	if _, err := t.run(ctx, []link.Cmd{{"SET", markerKey, b.ID}}); err != nil {
		return err
	}
	libraries, err := inBatches(ctx, b, func(keys []rdb.FileKey, size int) error {
		if err := t.admit(ctx, len(keys), size); err != nil {
			return err
		}
		cmds := make([]link.Cmd, len(keys))
		for i, key := range keys {
			cmds[i] = link.Cmd{"RESTORE", key.Name, key.ExpiresAt, key.Payload, "ABSTTL"}
		}
		_, err := t.run(ctx, cmds)
		advance(int64(len(keys)))
		return err
	})
	if err != nil {
		return err
	}
	return cmp.Or(t.loadFunctions(ctx, libraries, true), member.AwaitReplicas(ctx, t.Surveyor))
}

// clockTolerance is how far the clocks of the nodes may be ahead of the local clock.
const clockTolerance = time.Minute

// Confirm checks that all keys of the backup exist, and ends the restore. The check is needed because a failover
// can lose acknowledged writes.
//
// A missing key is accepted if it may have expired, or if AllowEviction is set. Confirm returns the number of
// missing keys.
func (t *Target) Confirm(ctx context.Context, b archive.Stored, advance func(keys int64)) (gone int, err error) {
	_, err = inBatches(ctx, b, func(keys []rdb.FileKey, _ int) error {
		names := make([]string, len(keys))
		for i, key := range keys {
			names[i] = key.Name
		}
		missing, err := t.missing(ctx, names)
		for _, name := range missing {
			if !t.AllowEviction && !mayHaveExpired(keys[slices.Index(names, name)]) {
				return fmt.Errorf("key %.200q is missing, because of a failover, an eviction or a client: run Restore again", name)
			}
		}
		gone += len(missing)
		advance(int64(len(keys)))
		return err
	})
	if err == nil {
		_, err = t.run(ctx, []link.Cmd{{"DEL", markerKey}})
	}
	return gone, err
}

func mayHaveExpired(key rdb.FileKey) bool {
	return key.HasExpiringFields() || key.ExpiresAt != 0 && key.ExpiresAt < time.Now().Add(clockTolerance).UnixMilli()
}

// inBatches reads the keys of a backup in batches. It calls f with each batch and the total size of the batch's
// payloads. It returns the function libraries of the backup.
func inBatches(ctx context.Context, b archive.Stored, f func(keys []rdb.FileKey, size int) error) (libraries []string, err error) {
	var keys []rdb.FileKey
	var size int
	for _, shard := range b.Shards {
		found, err := shard.Each(ctx, b.Dir, func(key rdb.FileKey) (err error) {
			if keys, size = append(keys, key), size+len(key.Payload); len(keys) == batchKeys || size >= batchBytes {
				keys, size, err = keys[:0], 0, f(keys, size)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		libraries = append(libraries, found...)
	}
	slices.Sort(libraries)
	return slices.Compact(libraries), f(keys, size)
}
