package topology

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/fairtime"
)

// readersOf returns the replicas that may get reads. A doubted one does if the master has listed it in its last answer. The
// master is asked in the background, because no load may wait for one that has failed. The caller must hold sentinels.mu.
func (t *Tracker) readersOf(r report) []string {
	s := &t.sentinels
	if len(r.doubted) > 0 && !s.asksMaster {
		s.asksMaster = true
		presume := s.ours.master == "" && !slices.ContainsFunc(r.replicas, func(addr string) bool { return !slices.Contains(r.doubted, addr) })
		t.opts.Go(func(ctx context.Context) { t.askMaster(ctx, r, presume) })
	}
	return slices.DeleteFunc(slices.Clone(r.replicas), func(addr string) bool {
		return slices.Contains(r.doubted, addr) && !slices.Contains(s.listed, addr+r.runIDs[addr])
	})
}

// askMaster updates sentinels.listed. With `presume`, the replicas count as listed if the master does not answer: a new
// client that has no other replica has nothing to go by but the Sentinel.
func (t *Tracker) askMaster(ctx context.Context, r report, presume bool) {
	connected, answered := t.queryReplicas(ctx, r.master)
	var listed []string
	for _, addr := range r.doubted {
		if !answered || slices.Contains(connected, addr) {
			listed = append(listed, addr+r.runIDs[addr])
		}
	}
	s := &t.sentinels
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.asksMaster = false; (answered || presume) && !slices.Equal(listed, s.listed) {
		s.listed = listed
		t.RefreshSoon()
	}
}

// queryReplicas returns the addresses of the replicas that are connected to the master. A refusal is an empty answer.
func (t *Tracker) queryReplicas(ctx context.Context, master string) (addrs []string, answered bool) {
	ctx, cancel := fairtime.WithTimeout(ctx, queryTimeout)
	defer cancel()
	role := redis.NewSliceCmd(ctx, "role")
	if err := t.opts.Query(ctx, master, role); len(role.Val()) != 3 {
		return nil, !t.mayAnswerLater(err)
	}
	replicas, _ := role.Val()[2].([]any)
	for _, replica := range replicas {
		if fields, _ := replica.([]any); len(fields) >= 2 {
			addrs = append(addrs, net.JoinHostPort(fmt.Sprint(fields[0]), fmt.Sprint(fields[1])))
		}
	}
	return addrs, true
}
