package topology

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/await"
)

// confirmedFor is how long an answer confirms the master for new connections. Many of them often open together.
const confirmedFor = 250 * time.Millisecond

// confirmMaster asks the Sentinels before a new connection to the master is used, as Redis's guidelines for clients
// demand. The server may be an old master that has restarted, and the event about its successor may have been lost.
//
// It waits for them for a limited time, and not at all if none has answered last time. Without their word, the client keeps
// its master, unless one of the replicas has become a master too.
func (s *sentinelSource) confirmMaster(ctx context.Context) error {
	s.mu.Lock()
	recent := time.Since(s.loaded) < confirmedFor
	silent := !slices.ContainsFunc(s.all, func(one *sentinel) bool { return one.last.master != "" })
	s.mu.Unlock()
	switch {
	case silent && !recent:
		s.RefreshSoon()
	case silent:
	case recent:
		return nil
	default:
		ctx, cancel := await.FairTimeout(ctx, timeForSeeds(ctx))
		defer cancel()
		if s.Refresh(ctx) == nil { // Options.Refresh.OnRefresh reports the error
			return nil
		}
	}
	if rival := s.findRival(ctx); rival != "" {
		return fmt.Errorf("no Sentinel confirms this master, and its replica %s has become a master", rival)
	}
	return nil
}

// rivalPatience limits the wait for the replicas, on top of the time to connect.
const rivalPatience = 250 * time.Millisecond

// findRival returns a former replica of our master that says that it is a master, or "". Only the Sentinels can tell which of the
// two will lose its writes.
func (s *sentinelSource) findRival(ctx context.Context) string {
	ctx, cancel := await.FairTimeout(ctx, rivalPatience+s.opts.TimeToConnect())
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	replicas, roles := s.ours.followers, make(map[string]role)
	s.askRoles(ctx, replicas, roles)
	for _, addr := range replicas {
		for roles[addr] == unasked && ctx.Err() == nil {
			s.await(ctx, nil)
		}
	}
	if i := slices.IndexFunc(replicas, func(addr string) bool { return roles[addr] == isMaster }); i >= 0 {
		return replicas[i]
	}
	return ""
}
