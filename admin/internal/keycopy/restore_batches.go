package keycopy

import (
	"context"
	"iter"

	"github.com/slotmesh/slotmesh/admin/internal/archive"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// This file divides the keys of a backup into batches.

// restoreKeys limits the keys of a batch. With half as many, a full window no longer covers a round trip of 20 ms. Twice as many
// gain under 10 % at that distance and nothing nearby, and need half as much memory again.
const restoreKeys = 1024

// A reading passes keys of a backup to `visit`, as archive.Stored.Each does.
type reading = func(ctx context.Context, visit func(rdb.FileKey) error) ([]archive.Shard, error)

// fitting reads the keys in the encodings for the target. The keys that the target cannot hold go to the function
// `skipped`: the plan has accepted that they are left out.
func (t *Target) fitting(b archive.Stored, skipped func(key, obstacle string)) reading {
	return func(ctx context.Context, visit func(rdb.FileKey) error) ([]archive.Shard, error) {
		return b.Each(ctx, func(key rdb.FileKey) error {
			value, err := t.Capacity.fit(ctx, key.DB, key.Payload)
			switch {
			case err != nil:
				return err
			case value.obstacle != "":
				skipped(key.Name, value.obstacle)
				return nil
			}
			key.Type, key.Payload = value.payload[0], value.payload
			return visit(key)
		})
	}
}

// inBatches calls f with batches of keys of one database, and returns when the work that f has started in t.window has ended.
func (t *Target) inBatches(ctx context.Context, read reading, f func(ctx context.Context, db Store, keys []rdb.FileKey) error) error {
	defer t.window.abandon()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var keys []rdb.FileKey
	var size int64
	flush := func() error {
		if len(keys) == 0 {
			return nil
		}
		db, err := t.database(keys[0].DB)
		if err == nil {
			err = f(ctx, db, keys)
		}
		keys, size = make([]rdb.FileKey, 0, len(keys)), 0
		return err
	}
	limit := int64(windowBytes / windowBatches)
	if t.Pace.PerSecond > 0 {
		limit = min(limit, t.Pace.PerSecond/10) // a larger batch would be a burst
	}
	_, err := read(ctx, func(key rdb.FileKey) error {
		if len(keys) > 0 && keys[0].DB != key.DB {
			if err := flush(); err != nil {
				return err
			}
		}
		keys, size = append(keys, key), size+int64(len(key.Name)+len(key.Payload))
		if len(keys) == restoreKeys || size >= limit {
			return flush()
		}
		return nil
	})
	if err == nil {
		err = flush()
	}
	if err != nil {
		return err
	}
	return t.window.drain()
}

func sizeOf(keys []rdb.FileKey) (names, payloads int) {
	for _, key := range keys {
		names, payloads = names+len(key.Name), payloads+len(key.Payload)
	}
	return names, payloads
}

func names(keys []rdb.FileKey) []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = key.Name
	}
	return names
}

// markMissing yields each key, and whether it is in `missing`. Both lists must have the same order.
func markMissing(keys []rdb.FileKey, missing []string) iter.Seq2[rdb.FileKey, bool] {
	return func(yield func(rdb.FileKey, bool) bool) {
		rest := missing
		for _, key := range keys {
			isMissing := len(rest) > 0 && rest[0] == key.Name
			if isMissing {
				rest = rest[1:]
			}
			if !yield(key, isMissing) {
				return
			}
		}
	}
}
