package keycopy

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// Servers has the reply to INFO of each server that a Store reads from. The reply of a server that refuses INFO is
// empty.
type Servers []survey.Info

// Servers asks the masters of a cluster, or the single server, for their state.
func (s Store) Servers(ctx context.Context) (servers Servers, err error) {
	err = retry.Do(ctx, s.Patience, func() error {
		var mu sync.Mutex
		servers = nil
		return s.Client.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
			text, err := master.Info(ctx).Result()
			if err != nil && !unavailable(err) {
				return describe(link.Cmd{"INFO", "default"}, err)
			}
			mu.Lock()
			defer mu.Unlock()
			servers = append(servers, survey.ParseInfo(text))
			return nil
		})
	})
	return servers, err
}

// CheckRestarts returns an error if masters have restarted since `earlier`, and have fewer keys. `side` names the Store.
func (s Store) CheckRestarts(ctx context.Context, side string, earlier Servers) error {
	now, err := s.Servers(ctx)
	if err != nil {
		return err
	}
	ended, started := now.restartsSince(earlier)
	before, beforeElsewhere := ended.Count(0)
	after, afterElsewhere := started.Count(0)
	return member.CheckCounts("a master of "+side+" has restarted or was replaced", before+beforeElsewhere, after+afterElsewhere)
}

// restartsSince returns the processes that have ended, and those that have taken their places. It cannot match them by
// address, which a restart may change. Both results are empty if shards were only added, or only removed.
func (s Servers) restartsSince(earlier Servers) (ended, started Servers) {
	ended = slices.DeleteFunc(slices.Clone(earlier), func(old survey.Info) bool {
		return slices.ContainsFunc(s, func(now survey.Info) bool { return now.Keeps(old) })
	})
	started = slices.DeleteFunc(slices.Clone(s), func(now survey.Info) bool { return slices.ContainsFunc(earlier, now.Keeps) })
	if len(ended) == 0 || len(started) == 0 {
		return nil, nil
	}
	return ended, started
}

// same returns the state in s of the same process as the server, or nil.
func (s Servers) same(server survey.Info) survey.Info {
	if i := slices.IndexFunc(s, func(old survey.Info) bool { return old["run_id"] == server["run_id"] }); i >= 0 {
		return s[i]
	}
	return nil
}

// lacks reports whether the server is another process than all of s.
func (s Servers) lacks(server survey.Info) bool { return s.same(server) == nil }

// Databases returns the databases that have keys, in ascending order.
func (s Servers) Databases() (numbers []int) {
	for _, info := range s {
		numbers = append(numbers, info.Databases()...)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// CountMatching returns the number of matching keys in another database of the source.
func (im *Import) CountMatching(ctx context.Context, db Store) (n int64, err error) {
	err = db.scan(ctx, im.Match, im.SourceGauge.scanCount(), func(keys []string) error { n += int64(len(keys)); return nil })
	return n, err
}

// Count returns two numbers: the keys in database db, and the keys in all other databases.
func (s Servers) Count(db int) (keys, others int64) {
	for _, info := range s {
		n := info.Parts(fmt.Sprint("db", db)).Int("keys")
		keys, others = keys+n, others+info.Keys()-n
	}
	return keys, others
}

// Replica returns the state of the source if it is a single server that replicates another one, or nil. A replica in
// a cluster redirects to its master, so it does not count.
func (s Servers) Replica() survey.Info {
	if len(s) == 1 && s[0]["role"] == "slave" && s[0]["cluster_enabled"] != "1" {
		return s[0]
	}
	return nil
}

// AreCluster reports whether the servers are the masters of a cluster.
func (s Servers) AreCluster() bool { return len(s) > 0 && s[0]["cluster_enabled"] == "1" }

// LackFunctions reports whether all servers say that they have no functions.
func (s Servers) LackFunctions() bool {
	return !slices.ContainsFunc(s, func(info survey.Info) bool { return !info.LacksFunctions() })
}

// HaveFunctions reports whether a server says that it has a library of functions.
func (s Servers) HaveFunctions() bool {
	return slices.ContainsFunc(s, func(info survey.Info) bool { return info.Int("number_of_libraries") > 0 })
}

// CheckCurrent returns an error if the values of the source may be too old to replace others.
func (s Servers) CheckCurrent() error {
	if replica := s.Replica(); replica != nil && !replica.Synced() {
		return retry.Finalf("%w: the source is a replica that has lost its master %s:%s, so its values may be old: import from the master, or without Replace and DeleteExtra",
			member.ErrDataAtRisk, replica["master_host"], replica["master_port"])
	}
	return nil
}

// SourceUnfinished reports whether the source shows an unfinished restore.
func (im *Import) SourceUnfinished(ctx context.Context) (bool, error) {
	return im.SourceZero.hasMarker(ctx)
}

// hasMarker reports whether markerKey exists. A user may lack the permission to see that.
func (s Store) hasMarker(ctx context.Context) (bool, error) {
	missing, err := s.missing(ctx, []string{markerKey})
	if unavailable(err) {
		return false, nil
	}
	return err == nil && len(missing) == 0, err
}

// CheckDeletion returns an error unless a key that the source lacks was certainly deleted there.
func (im *Import) CheckDeletion(ctx context.Context) error {
	now, err := im.Source.Servers(ctx)
	if err != nil {
		return err
	}
	unfinished, err := im.SourceUnfinished(ctx)
	if err != nil {
		return err
	}
	var doubt string
	switch keys, _ := now.Count(im.SourceDB); {
	case slices.ContainsFunc(now, func(info survey.Info) bool { return len(info) == 0 }):
		doubt = "it refuses INFO, so it may be a replica: allow INFO"
	case now.Replica() != nil: // even if its link is up: it notices a lost master only after repl-timeout
		doubt = fmt.Sprintf("it is a replica, and may lack keys of its master: import from %s:%s", now.Replica()["master_host"], now.Replica()["master_port"])
	case keys == 0:
		doubt = "it is empty, so all keys that match would be deleted"
	case unfinished:
		doubt = "it has an unfinished restore"
	case slices.ContainsFunc(now, im.Planned.lacks):
		doubt = "it has restarted or failed over since the plan was made: check its data, and run Import again"
	default:
		return nil
	}
	return retry.Finalf("%w: DeleteExtra cannot rely on the source: %s", member.ErrDataAtRisk, doubt)
}

// Preview looks at each key of the source, and tells whether the target can hold it. It reads only those values whose
// type and size leave a doubt.
func (im *Import) Preview(ctx context.Context) (*Preview, error) {
	safe := []string{"none", "string"}
	if !slices.ContainsFunc(im.Planned, func(info survey.Info) bool { return !im.Capacity.readsAll(info) }) {
		safe = append(safe, "list", "set", "zset", "hash", "stream")
	}
	p := &Preview{}
	return p, im.Source.scan(ctx, im.Match, im.SourceGauge.scanCount(), func(names []string) error {
		keys, err := im.Source.measure(ctx, names, true)
		if err != nil {
			return err
		}
		var doubtful []sizedKey
		for _, key := range keys {
			if err := im.SourceGauge.checkReadable(key.name, key.size); err != nil {
				return err
			}
			if !slices.Contains(safe, key.kind) || key.size > im.Capacity.maxPayload/2 { // the size is an estimate
				doubtful = append(doubtful, key)
			}
		}
		p.Keys += int64(len(keys) - len(doubtful))
		return im.inSizedBatches(ctx, doubtful, func(keys []string) error {
			states, size, err := im.readSource(ctx, keys)
			if err != nil {
				return err
			}
			for i, key := range keys {
				if len(states[i].payload) > 0 {
					f, err := im.Capacity.fit(ctx, 0, states[i].payload)
					if err != nil {
						return err
					}
					p.add(key, f)
				}
			}
			return im.Pace.Wait(ctx, size)
		})
	})
}
