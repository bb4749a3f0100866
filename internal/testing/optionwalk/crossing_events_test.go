//go:build integration

package optionwalk

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// An event happens to the first shard, or to all nodes.
type event struct {
	name    string
	on      deployment
	since   []realcluster.Version // the oldest servers that can do it, if not all can
	prepare func(*site)           // runs before the clients start
	happen  func(*site)           // returns when the servers are well again

	cuts                  bool       // it closes connections on which calls can be waiting
	losesWrites           deployment // where the servers can lose writes that they have acknowledged
	stopsMaster           bool       // the master is unavailable for a while
	killsMaster           bool
	killsReplica          bool
	promotes              bool
	emptiesReplica        bool
	movesSlot             bool
	hasNodeWithoutReplica bool
}

const (
	everywhere   = cluster | sentinel | plain
	withFailover = cluster | sentinel

	// outage is how long a passing event lasts. That is time for each busy cell to make calls, and too little for a failover.
	outage = 1200 * ms
)

// The slice has these events.
var (
	noEvent        = &event{name: "no-event", on: everywhere, happen: func(*site) { time.Sleep(outage) }}
	slotMoves      = &event{name: "slot-moves", on: cluster, movesSlot: true, happen: func(s *site) { moveSlot(s, s.first, s.masters[1]) }}
	replicaHangs   = &event{name: "replica-hangs", on: everywhere, happen: func(s *site) { s.stop(s.replica, outage) }}
	scriptsFlushed = &event{name: "scripts-flushed", on: everywhere, happen: func(s *site) {
		s.doOnAll("script", "flush")
		time.Sleep(outage / 2)
	}}
)

var crossedEvents = []*event{
	noEvent, slotMoves, replicaHangs, scriptsFlushed,
	{name: "connections-closed", on: everywhere, cuts: true, happen: func(s *site) {
		s.doOnAll("client", "kill", "type", "normal")
		s.doOnAll("client", "kill", "type", "pubsub")
		time.Sleep(outage / 2)
	}},
	{name: "replies-lost", on: everywhere, cuts: true, stopsMaster: true, happen: loseReplies},
	{name: "idle-timeout", on: everywhere, cuts: true, happen: func(s *site) {
		s.doOnAll("config", "set", "timeout", 1)
		time.Sleep(3 * second) // the servers count whole seconds
		s.doOnAll("config", "set", "timeout", 0)
	}},
	{name: "memory-full", on: everywhere, happen: func(s *site) {
		s.do(s.first, "config", "set", "maxmemory", 1)
		s.awaitCalls() // otherwise a client that connects slowly would miss the refusals, and look flawless
		s.do(s.first, "config", "set", "maxmemory", 0)
	}},
	{name: "writes-paused", on: everywhere, happen: pauseClients("write")},
	{name: "clients-paused", on: everywhere, stopsMaster: true, happen: pauseClients("all")},
	{name: "master-hangs", on: everywhere, stopsMaster: true, happen: func(s *site) { s.stop(s.first, outage) }},
	{name: "master-restarts", on: everywhere, cuts: true, stopsMaster: true, happen: restartMaster},
	{name: "master-dies", on: withFailover, cuts: true, stopsMaster: true, killsMaster: true, promotes: true, losesWrites: withFailover, happen: killMaster},
	{name: "failover", on: withFailover, cuts: true, stopsMaster: true, promotes: true, losesWrites: sentinel, happen: failOver},
	{name: "replica-dies", on: everywhere, killsReplica: true, happen: func(s *site) {
		s.must(s.nodes.Kill(s.replica))
		time.Sleep(outage)
	}},
	{name: "replica-restarts-empty", on: everywhere, emptiesReplica: true, happen: restartReplicaEmpty},
	{name: "Sentinel-dies", on: sentinel, happen: func(s *site) {
		s.must(s.nodes.Kill(s.sentinels[0]))
		time.Sleep(outage)
	}},
	{
		name: "slot-moves-atomically", on: cluster, movesSlot: true, since: []realcluster.Version{realcluster.Redis(8, 4), realcluster.Valkey(9, 0)},
		happen: func(s *site) {
			s.must(s.real.MigrateAtomically(s.ctx, s.masters[1], 0))
			time.Sleep(outage / 2)
		},
	},
	{name: "node-added", on: cluster, movesSlot: true, hasNodeWithoutReplica: true, happen: func(s *site) { moveSlot(s, s.first, s.lastNode()) }},
	{
		name: "node-removed", on: cluster, movesSlot: true, hasNodeWithoutReplica: true, cuts: true, happen: removeLastNode,
		prepare: func(s *site) {
			s.must(s.real.Migrate(s.ctx, 0, s.lastNode()))
			s.must(s.real.WaitReady(s.ctx))
		},
	},
}

// loseReplies closes the master's connections after it has run their commands, and before it has replied. A server that wakes reads
// its connections in the order in which they have got data, and writes only after the last. A new connection would miss that round.
func loseReplies(s *site) {
	master, err := s.helpers[nil].MasterForKey(s.ctx, near)
	if err == nil {
		err = master.Ping(s.ctx).Err()
	}
	if s.must(err); err != nil {
		return
	}
	var stopped sync.WaitGroup
	stopped.Go(func() { s.stop(s.first, outage) })
	time.Sleep(outage * 3 / 4)
	s.must(master.ClientKillByFilter(s.ctx, "type", "normal").Err())
	stopped.Wait()
}

func pauseClients(mode string) func(*site) {
	return func(s *site) {
		s.do(s.first, "client", "pause", outage.Milliseconds(), mode)
		time.Sleep(outage + 100*ms)
	}
}

func restartMaster(s *site) {
	s.do(s.first, "config", "set", "save", "3600 1") // as by default, it saves before it ends
	s.must(s.real.Shutdown(s.ctx, s.first))
	time.Sleep(outage / 4)
	s.must(s.real.Restart(s.ctx, s.first))
	s.awaitReply(s.first, fixedKeys[0], "get", fixedKeys[0])
	s.awaitReply(s.replica, "master_link_status:up", "info", "replication")
}

func restartReplicaEmpty(s *site) {
	s.do(s.first, "config", "set", "repl-diskless-sync-delay", 1)
	s.must(s.nodes.Kill(s.replica))
	s.must(os.RemoveAll(filepath.Join(s.dir(s.replica), "dump.rdb")))
	s.must(s.real.Restart(s.ctx, s.replica))
	s.awaitReply(s.replica, "master_link_status:up", "info", "replication")
}

func killMaster(s *site) {
	s.must(s.nodes.Kill(s.first))
	awaitPromotion(s)
}

func failOver(s *site) {
	if s.deployment == cluster || s.embedded != nil {
		s.must(s.nodes.Promote(s.ctx, s.replica))
	} else {
		_, _, err := s.real.SentinelFailover(s.ctx)
		s.must(err)
	}
	awaitPromotion(s)
	time.Sleep(outage / 2)
}

func awaitPromotion(s *site) {
	s.awaitReply(s.replica, "master", "role")
	if s.real != nil && s.deployment == cluster {
		s.must(s.real.WaitReady(s.ctx))
	}
	_, port, _ := strings.Cut(s.replica, ":")
	for _, addr := range s.sentinels {
		s.awaitReply(addr, port, "sentinel", "get-master-addr-by-name", s.masterName)
	}
}

// moveSlot moves the slot of `near` key by key, and rests when half of its keys have moved.
func moveSlot(s *site, from, to string) {
	keys, _ := s.do(from, "cluster", "countkeysinslot", 0).(int64)
	s.must(s.nodes.BeginMigration(s.ctx, 0, to))
	_, err := s.nodes.MoveKeys(s.ctx, 0, int(keys/2))
	s.must(err)
	time.Sleep(outage)
	s.must(s.nodes.FinishMigration(s.ctx, 0))
}

func removeLastNode(s *site) {
	id := s.do(s.lastNode(), "cluster", "myid")
	moveSlot(s, s.lastNode(), s.first)
	s.awaitReply(s.lastNode(), "slave", "role") // a master that has lost its last slot follows the new owner
	s.must(s.real.WaitReady(s.ctx))
	for _, addr := range s.nodes.Addrs()[:2*len(s.masters)] {
		_, _ = s.nodes.Do(s.ctx, addr, "cluster", "forget", id) // newer servers have passed the word on already
	}
	s.must(s.nodes.Kill(s.lastNode()))
	time.Sleep(outage / 2)
}

func (s *site) lastNode() string { return s.nodes.Addrs()[2*len(s.masters)] }
