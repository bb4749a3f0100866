package keycopy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/admin/internal/compare"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/rdb"
)

// ttlTolerance is how much the TTLs of a key and its copy may differ.
//
// Some difference is normal. Import copies the remaining TTL, so if the transfer takes one second, the copy expires
// one second later than the original. Import cannot copy the absolute expiry time, because the clocks of source and
// target may differ.
const ttlTolerance = 10 * time.Second

// An Import copies keys from running servers. It does not save its progress: a second run compares source and
// target, and writes what is missing.
type Import struct {
	*Target
	Source  Store
	Match   string
	Replace bool
	Advance func(keys int64)
}

// A state holds the value and expiry of a key at the source or at the target. The payload is empty if the key does
// not exist.
type state struct {
	payload   []byte
	expiresAt time.Time // according to the local clock; zero if the key does not expire
}

// A Difference describes a source key that is missing at the target, or whose value or TTL is different there.
type Difference struct {
	Key     string
	Missing bool
	source  state
}

func (s Store) read(ctx context.Context, keys []string) (states []state, size int, err error) {
	var cmds []link.Cmd
	for _, key := range keys {
		cmds = append(cmds, link.Cmd{"DUMP", key}, link.Cmd{"PTTL", key})
	}
	results, err := s.run(ctx, cmds)
	states = make([]state, len(keys))
	for i := range states {
		payload, _ := results[2*i].Text()
		ttl, _ := results[2*i+1].Int64()
		if ttl >= 0 {
			states[i].expiresAt = time.UnixMilli(results[2*i+1].at.UnixMilli() + ttl)
		}
		if ttl >= -1 { // a TTL of -2 means that the key was deleted or expired after DUMP
			states[i].payload, size = []byte(payload), size+len(payload)
			rdb.LowerVersion(states[i].payload)
		}
	}
	return states, size, err
}

func (im *Import) differences(ctx context.Context, keys []string) (found []Difference, err error) {
	start := time.Now()
	sources, size, err := im.Source.read(ctx, keys)
	if err != nil {
		return nil, err
	}
	targets, _, err := im.read(ctx, keys)
	if err != nil {
		return nil, err
	}
	tolerance := ttlTolerance + time.Since(start)
	for i, key := range keys {
		from, to := sources[i], targets[i]
		if len(from.payload) == 0 {
			continue
		}
		same := len(to.payload) > 0 && from.expiresAt.Sub(to.expiresAt).Abs() <= tolerance
		if same && !bytes.Equal(from.payload, to.payload) {
			if same, err = compare.Equal(key, im.Source.reader(ctx), im.reader(ctx)); err != nil {
				return nil, fmt.Errorf("compare %.200q: %w", key, err)
			}
		}
		if !same {
			found = append(found, Difference{key, len(to.payload) == 0, from})
		}
	}
	return found, im.Pace.Wait(ctx, size)
}

// Copy copies the function libraries and the keys that are missing on the target. If im.Replace is set, it also
// overwrites keys whose values differ.
func (im *Import) Copy(ctx context.Context) error {
	libraries, err := im.Source.libraries(ctx)
	if err = cmp.Or(err, im.loadFunctions(ctx, slices.Collect(maps.Values(libraries)), im.Replace)); err != nil {
		return err
	}
	return im.Source.scan(ctx, im.Match, func(keys []string) error {
		found, err := im.differences(ctx, keys)
		if err != nil {
			return err
		}
		err = im.write(ctx, slices.DeleteFunc(found, func(d Difference) bool { return !d.Missing && !im.Replace }))
		im.Advance(int64(len(keys)))
		return err
	})
}

func (im *Import) write(ctx context.Context, found []Difference) error {
	var size int
	for _, d := range found {
		size += len(d.source.payload)
	}
	if err := im.admit(ctx, len(found), size); err != nil {
		return err
	}
	// Compute the TTLs just before each attempt. The wait for the rate limit or for a failover can be long. With TTLs
	// from before the wait, the copies would expire too late.
	_, err := im.runFresh(ctx, len(found), func(i int) link.Cmd { return found[i].restore() })
	return err
}

func (d Difference) restore() link.Cmd {
	var ttl int64
	if at := d.source.expiresAt; !at.IsZero() {
		ttl = max(1, at.UnixMilli()-time.Now().UnixMilli())
	}
	if d.Missing {
		return link.Cmd{"RESTORE", d.Key, ttl, d.source.payload}
	}
	return link.Cmd{"RESTORE", d.Key, ttl, d.source.payload, "REPLACE"}
}

// libraries returns the source code of each function library, by library name.
func (s Store) libraries(ctx context.Context) (map[string]string, error) {
	reply, err := s.reader(ctx)("FUNCTION", "LIST", "WITHCODE")
	if err != nil && !strings.Contains(err.Error(), "unknown command") {
		return nil, fmt.Errorf("FUNCTION LIST: %w", err)
	}
	code := map[string]string{}
	for _, library := range reply.List {
		code[library.Field("library_name").Text] = library.Field("library_code").Text
	}
	return code, nil
}

// DifferentLibraries returns the names of the function libraries that are missing or different at the target.
func (im *Import) DifferentLibraries(ctx context.Context) ([]string, error) {
	from, err1 := im.Source.libraries(ctx)
	to, err2 := im.libraries(ctx)
	maps.DeleteFunc(from, func(name, code string) bool { return to[name] == code })
	return slices.Sorted(maps.Keys(from)), cmp.Or(err1, err2)
}

// Compare calls report for each key of the source that differs at the target.
func (im *Import) Compare(ctx context.Context, report func(Difference)) error {
	return im.Source.scan(ctx, im.Match, func(keys []string) error {
		found, err := im.differences(ctx, keys)
		for _, d := range found {
			if at := d.source.expiresAt; at.IsZero() || time.Until(at) > 0 {
				report(d)
			}
		}
		im.Advance(int64(len(keys)))
		return err
	})
}

// Extra finds the keys that exist in the target but not in the source, and calls the function `report` for each. If
// `remove` is true, Extra also deletes these keys.
func (im *Import) Extra(ctx context.Context, remove bool, report func(key string)) error {
	return im.scan(ctx, im.Match, func(keys []string) error {
		extra, err := im.Source.missing(ctx, keys)
		if err != nil {
			return err
		}
		for _, key := range extra {
			report(key)
		}
		if remove {
			_, err = im.forKeys(ctx, "UNLINK", extra)
		}
		return err
	})
}

// Count returns two numbers: the keys in database db, and the keys in all other databases.
func (s Store) Count(ctx context.Context, db int) (keys, others int64, err error) {
	var selected, all atomic.Int64
	err = s.Client.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
		text, err := master.Info(ctx, "keyspace").Result()
		info := survey.ParseInfo(text)
		selected.Add(info.Parts(fmt.Sprint("db", db)).Int("keys"))
		all.Add(info.Keys())
		return err
	})
	return selected.Load(), all.Load() - selected.Load(), err
}
