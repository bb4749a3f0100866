package topology

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/slotmap"
)

const (
	// roleTimeout is the time limit for the reply of a replica to ROLE.
	roleTimeout = 200 * time.Millisecond

	// The pause between two checks of the replicas is minRolePause for the first electionWithin of an outage, and then
	// maxRolePause. With the default cluster-node-timeout, a replica is elected after 15 to 25 s.
	minRolePause   = 100 * time.Millisecond
	maxRolePause   = 250 * time.Millisecond
	electionWithin = 25 * time.Second

	// refreshPause is the time between two refreshes of the slot map while no replica has taken over yet.
	refreshPause = time.Second

	// followedRefreshPause replaces refreshPause while all replicas name the unavailable master. They would name another
	// address if it had moved, or if an unknown replica had taken over. But they may be cut off together with their master.
	followedRefreshPause = 5 * time.Second
)

// WatchTakeover starts a goroutine that checks repeatedly whether a replica has replaced the given master. The
// goroutine ends when that happens, or when Options.NeedsTakeover returns false. If the master is already being
// watched, the call does nothing.
//
// The goroutine sends ROLE to the replicas. ROLE is cheaper than CLUSTER SLOTS, so it can be sent often, and the
// client notices a failover quickly.
func (t *Tracker) WatchTakeover(master string) {
	if !t.startWatch(master) {
		return
	}
	t.opts.Go(func(ctx context.Context) {
		w := takeoverWatch{t: t, master: master, begun: time.Now()}
		defer func() {
			t.endWatch(master)
			if t.opts.NeedsTakeover(master) {
				t.WatchTakeover(master) // the master failed again just as this watch was ending, so start a new watch
			}
		}()
		for t.opts.NeedsTakeover(master) {
			w.check(ctx)
			if sleep.For(ctx, w.pause()) != nil {
				return
			}
		}
	})
}

// startWatch records that the client is watching for a failover of the given master. It returns false if the master is
// already being watched.
func (t *Tracker) startWatch(master string) bool {
	t.watching.Lock()
	defer t.watching.Unlock()
	if t.watched[master] {
		return false
	}
	t.watched[master] = true
	return true
}

func (t *Tracker) endWatch(master string) {
	t.watching.Lock()
	defer t.watching.Unlock()
	delete(t.watched, master)
}

// A takeoverWatch waits until a replica takes over from the master.
type takeoverWatch struct {
	t         *Tracker
	master    string
	begun     time.Time
	refreshed time.Time
	promoted  time.Time // of the last refresh for a new master
	noRole    bool      // no replica replied to ROLE in the last check
	followed  bool      // all replicas named the master in the last check
}

func (w *takeoverWatch) pause() time.Duration {
	if w.noRole || time.Since(w.begun) > electionWithin {
		return maxRolePause
	}
	return minRolePause
}

// check asks the replicas for their roles. It refreshes the slot map in any of these cases:
//   - A replica has become a master.
//   - No replica has replied.
//   - The last refresh is older than refreshPause or followedRefreshPause.
func (w *takeoverWatch) check(ctx context.Context) {
	newMaster := w.findNewMaster(ctx)
	maxAge := refreshPause
	if w.followed {
		maxAge = followedRefreshPause
	}
	switch now := time.Now(); {
	case newMaster != "" && now.Sub(w.promoted) >= maxRolePause:
		w.refreshed, w.promoted = now, now
		w.t.newMaster.Store(&newMaster)
		_ = w.t.Refresh(ctx) // the error can be ignored here, because the callback OnRefresh reports it
	case w.noRole, now.Sub(w.refreshed) >= maxAge:
		w.refreshed = now
		w.t.RefreshSoon()
	}
}

// findNewMaster returns the address of a replica that reports the role master, or "" if there is none.
func (w *takeoverWatch) findNewMaster(ctx context.Context) (newMaster string) {
	shards := w.t.known.Load().Shards()
	at := slices.IndexFunc(shards, func(s slotmap.Shard) bool { return s.Master.Addr == w.master })
	if at < 0 {
		return ""
	}
	replicas := shards[at].Replicas
	if w.t.Rules(w.t.known.Load()).MovingAddress {
		replicas = nil // the new master will be at the old address
	}
	ctx, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	roles, masters := make([]string, len(replicas)), make([]string, len(replicas))
	var queries sync.WaitGroup
	for i := range replicas {
		queries.Go(func() { roles[i], masters[i] = w.t.queryRole(ctx, replicas[i].Addr) })
	}
	queries.Wait()
	w.noRole = true
	w.followed = shards[at].Master.ID != "" // outside a cluster, replicas do not find a new master by themselves
	for i, role := range roles {
		w.noRole = w.noRole && role == ""
		w.followed = w.followed && masters[i] == w.master
		if role == "master" {
			newMaster = replicas[i].Addr
		}
	}
	return newMaster
}

// queryRole returns the role that the node at addr reports, or "" if the node does not reply. For a replica, it also
// returns the address of its master.
func (t *Tracker) queryRole(ctx context.Context, addr string) (role, master string) {
	cmd := redis.NewSliceCmd(ctx, "role")
	if t.opts.Query(ctx, addr, cmd) != nil || len(cmd.Val()) == 0 {
		return "", ""
	}
	reply := cmd.Val()
	role, _ = reply[0].(string)
	if role == "slave" && len(reply) >= 3 {
		master = net.JoinHostPort(fmt.Sprint(reply[1]), fmt.Sprint(reply[2]))
	}
	return role, master
}
