package topology

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"
)

// doubts is what the master has said about the replicas that report.doubted names. sentinelSource.mu guards it.
//
// The master is asked in the background, because no later load may wait for one that has failed.
type doubts struct {
	listed []string // the keys of those that the master has listed in its last answer
	asking bool

	// A new client has nothing to go by but the Sentinel. Until the master answers, it presumes that the replicas of its first
	// load are ours, and uses them if it has no others.
	presumed []string
	master   string // the one that the first load has asked
}

// keyOf names a server, so that another one at its address does not inherit the trust.
func (r *report) keyOf(addr string) string { return addr + " " + r.runIDs[addr] }

// awaitsMaster reports whether the first load should wait for the master's word. The caller must hold s.mu.
func (s *sentinelSource) awaitsMaster(r report) bool {
	if s.ours.master != "" || len(r.doubted) == 0 {
		return false
	}
	if s.doubts.master != r.master {
		s.doubts = doubts{master: r.master}
		for _, addr := range r.doubted {
			s.doubts.presumed = append(s.doubts.presumed, r.keyOf(addr))
		}
		s.askMaster(r)
	}
	return s.doubts.asking
}

// readersOf returns the replicas that may get reads. The caller must hold s.mu.
func (s *sentinelSource) readersOf(r report) []string {
	d := &s.doubts
	trusting := func(keys []string) []string {
		return slices.DeleteFunc(slices.Clone(r.replicas), func(addr string) bool {
			return slices.Contains(r.doubted, addr) && !slices.Contains(keys, r.keyOf(addr))
		})
	}
	if len(r.doubted) > 0 && !d.asking && s.ours.master != "" { // the first load has just asked
		s.askMaster(r)
	}
	readers := trusting(d.listed)
	if len(readers) < len(r.replicas) { // no event tells when a replica connects, or the master answers again
		s.pollSoon()
	}
	if len(readers) == 0 {
		return trusting(d.presumed)
	}
	return readers
}

// askMaster begins to update doubts.listed. The caller must hold s.mu.
func (s *sentinelSource) askMaster(r report) {
	s.doubts.asking = true
	first := s.doubts.master
	s.opts.Go(func(ctx context.Context) {
		connected, answered := s.queryReplicas(ctx, r.master)
		var listed []string
		for _, addr := range r.doubted {
			if slices.Contains(connected, addr) {
				listed = append(listed, r.keyOf(addr))
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.doubts.master != first { // the first load has turned to another master
			return
		}
		if answered && (s.doubts.presumed != nil || !slices.Equal(listed, s.doubts.listed)) {
			s.doubts.listed, s.doubts.presumed = listed, nil
			if s.ours.master != "" {
				s.RefreshSoon()
			}
		}
		s.doubts.asking = false
		s.notify()
	})
}

// queryReplicas returns the addresses of the replicas that are connected to the master. A refusal is an empty answer.
func (s *sentinelSource) queryReplicas(ctx context.Context, master string) (addrs []string, answered bool) {
	ctx, cancel := s.limitQuery(ctx)
	defer cancel()
	role := redis.NewSliceCmd(ctx, "role")
	if err := s.opts.Query(ctx, master, role); len(role.Val()) != 3 {
		return nil, !s.mayAnswerLater(err)
	}
	replicas, _ := role.Val()[2].([]any)
	if len(replicas) == 0 { // a master answers ROLE while it loads its data, but accepts no replica yet
		err := s.opts.Query(ctx, master, redis.NewStatusCmd(ctx, "ping"))
		return nil, err == nil || !s.mayAnswerLater(err)
	}
	for _, replica := range replicas {
		if fields, _ := replica.([]any); len(fields) >= 2 {
			addrs = append(addrs, net.JoinHostPort(fmt.Sprint(fields[0]), fmt.Sprint(fields[1])))
		}
	}
	return addrs, true
}
