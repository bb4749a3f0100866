package topology

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A MasterOf asks the current master of a replica, to find out whether that replica deserves reads. It is safe for concurrent use.
type MasterOf struct {
	tracker  *Tracker
	replica  string
	onLate   func()
	servedAt atomic.Pointer[time.Time] // when the master answered the last PING of Serves; zero if it did not
}

// MasterOf returns a MasterOf for the replica at addr. It calls onLate if the master answers after Serves has returned false.
func (t *Tracker) MasterOf(addr string, onLate func()) *MasterOf {
	return &MasterOf{tracker: t, replica: addr, onLate: onLate}
}

// ask sends cmd to the master. It returns false if there is none, or if its answer is missing or temporary.
func (m *MasterOf) ask(ctx context.Context, cmd redis.Cmder) (answered bool) {
	ctx, cancel := await.FairTimeout(ctx, maxTimeForSeeds)
	defer cancel()
	for _, shard := range m.tracker.known.Load().Shards() {
		if slices.ContainsFunc(shard.Replicas, func(n slotmap.Node) bool { return n.Addr == m.replica }) {
			return !m.tracker.mayAnswerLater(m.tracker.opts.Query(ctx, shard.Master.Addr, cmd))
		}
	}
	return false
}

// Serves reports whether the master could take the reads of the replica. A client that only reads would not know otherwise.
// Unlike HELLO, PING fails while the master loads its data.
//
// Reads wait for the result, so the master gets little time, and none if its last PING failed.
func (m *MasterOf) Serves(ctx context.Context) bool {
	const patience, answerLasts = 300 * time.Millisecond, 10 * time.Second
	serves := func() bool { at := m.servedAt.Load(); return at != nil && time.Since(*at) < answerLasts }
	waiting, stopWaiting := await.FairTimeout(ctx, patience)
	if last := m.servedAt.Load(); last != nil && last.IsZero() {
		stopWaiting()
	}
	m.tracker.opts.Go(func(ctx context.Context) {
		defer stopWaiting()
		if !m.ask(ctx, redis.NewStatusCmd(ctx, "ping")) {
			m.servedAt.Store(new(time.Time))
			return
		}
		if waiting.Err() != nil && !serves() {
			defer m.onLate()
		}
		m.servedAt.Store(new(time.Now()))
	})
	<-waiting.Done()
	return serves()
}

// MayHaveKeys is false if the master has no keys, or refuses to tell.
func (m *MasterOf) MayHaveKeys(ctx context.Context) bool {
	size := redis.NewIntCmd(ctx, "dbsize")
	return !m.ask(ctx, size) || size.Val() > 0
}

// IsAhead reports whether the master is known to have passed the given replication offset.
func (m *MasterOf) IsAhead(ctx context.Context, offset int64) bool {
	info := redis.NewStringCmd(ctx, "info", "replication")
	m.ask(ctx, info)
	return serverinfo.Int(info.Val(), "master_repl_offset") > offset
}
