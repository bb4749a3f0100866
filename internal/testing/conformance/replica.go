//go:build integration

package conformance

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testReplicaReads checks that a replica serves reads after READONLY. This is rule 6 in the doc comment of Protocol.
func testReplicaReads(t *testing.T, c Cluster) {
	t.Run("redirects without READONLY", withSlots(c, func(s *fixture) {
		w := s.dial(replica(s))
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		w.do("SET", s.k1, "v").mustEqual(s.moved(s.owner))
		w.do("EVAL", "return 1", "1", s.k1).mustEqual(s.moved(s.owner))
		w.do("EVAL_RO", "return 1", "1", s.k1).mustEqual(s.moved(s.owner))
		w.do("WATCH", s.k1).mustEqual(s.moved(s.owner))
		w.do("MGET", s.k1, s.keyInSecond).mustEqual(crossSlot)
	}))

	t.Run("serves reads after READONLY, until READWRITE", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		w.do("GET", s.k1).mustEqual(bulk("v"))
		w.do("MGET", s.k1, s.k2).mustEqual(array(bulk("v"), "$-1"))
		w.do("GET", s.keyInSecond).mustEqual("$-1")
		w.do("MGET", s.k1, s.keyInSecond).mustEqual(crossSlot)
		w.ok("WATCH "+s.k1, "READWRITE")
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
	}))

	t.Run("does not serve writes", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		w.do("SET", s.k1, "w").mustEqual(s.moved(s.owner))
		w.do("DEL", s.k2).mustEqual(s.moved(s.owner))
		w.do("FLUSHALL").mustEqual(readOnly)
		w.do("GET", s.k1).mustEqual(bulk("v"))
	}))

	t.Run("serves only the slots of its master", withSlots(c, func(s *fixture) {
		for _, addr := range c.Addrs() {
			if addr == s.owner || s.masterOf(addr) == s.owner {
				continue
			}
			w := s.dial(addr)
			w.ok("READONLY")
			w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		}
	}))

	t.Run("runs a transaction that only reads", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		w.ok("MULTI")
		w.queue("GET "+s.k1, "PING", "MGET "+s.k1+" "+s.k2)
		w.do("EXEC").mustEqual(array(bulk("v"), "+PONG", array(bulk("v"), "$-1")))
	}))

	t.Run("a write aborts the transaction", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		w.ok("MULTI")
		w.queue("GET " + s.k1)
		w.do("SET", s.k1, "w").mustEqual(s.moved(s.owner))
		w.do("EXEC").mustEqual(execAbort)
		w.ok("MULTI")
		w.queue("GET " + s.k1)
		w.do("FLUSHALL").mustEqual(readOnly)
		w.do("EXEC").mustEqual(execAbort)
	}))

	t.Run("serves sharded channels without READONLY", withSlots(c, func(s *fixture) {
		w := s.dial(replica(s))
		w.do("SPUBLISH", s.k1, "m").mustEqual(":0")
		w.do("SSUBSCRIBE", s.k1).mustEqual(array(bulk("ssubscribe"), bulk(s.k1), ":1"))
	}))

	t.Run("a blocked reader is not redirected", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		// A node checks at least once per second whether it must redirect a blocked client. Block for longer than a
		// second, so that this check runs.
		w.do("XREAD", "BLOCK", "1200", "STREAMS", s.k2, "$").mustEqual("*-1")
	}))

	t.Run("runs scripts that do not write", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		w.do("EVAL", getKey, "1", s.k1).mustEqual(bulk("v"))
		w.do("EVAL_RO", getKey, "1", s.k1).mustEqual(bulk("v"))
		w.do("EVAL", getArg, "0", s.k1).mustEqual(bulk("v"))
		w.do("EVAL", setArg, "1", s.k1, s.k1).hasPrefix("-" + s.dialect.Script.ReplicaWrite)
		w.do("EVAL", "#!lua flags=no-writes\n"+getKey, "1", s.k1).mustEqual(bulk("v"))
		w.do("EVAL", "#!lua\n"+getKey, "1", s.k1).mustEqual(s.moved(s.owner))
		w.ok("READWRITE")
		w.do("EVAL", getArg, "0", s.k1).mustEqual(s.scriptError(s.dialect.Script.NotLocal, "GET", getArg, 1))
	}))

	t.Run("deletes keys that its master has moved away", withSlots(c, func(s *fixture) {
		w := replicaWithKey(s)
		s.openSlot()
		s.admin[s.owner].do(s.migrate(s.other, "KEYS", s.k1)...).mustEqual("+OK")
		waitUntil(s.t, "the replica has deleted the key", func() bool { return w.do("GET", s.k1).text != bulk("v") })
		want := "$-1"
		if s.dialect.ReplicatesSetSlot {
			want = s.ask()
		}
		w.do("GET", s.k1).mustEqual(want)
	}))
}

// testMasterBecomesReplica checks what happens to the connections of a master that becomes a replica:
//   - Transactions with writes are redirected.
//   - Blocked clients get an error, because only a master can serve them.
//   - Subscriptions to shard channels end.
//
// All checks share one failover, because a real cluster refuses a second failover of the same master for some time.
func testMasterBecomesReplica(t *testing.T, c Cluster) {
	t.Run("open transactions, blocked clients and subscribers", withSlots(c, func(s *fixture) {
		writer, reader, waiting := s.dial(s.owner), s.dial(s.owner), s.dial(s.owner)
		writer.ok("SET "+s.k1+" v", "READONLY", "MULTI")
		writer.queue("GET "+s.k1, "SET "+s.k1+" w")
		reader.ok("READONLY", "MULTI")
		reader.queue("GET " + s.k1)
		blockClient(s, s.owner, waiting, "BLPOP", s.k2, "0")

		newMaster := replica(s)
		checkSubscriptions := s.failoverEndsSubscriptions(newMaster)
		s.t.Cleanup(func() {
			if s.masterOf(s.owner) == newMaster {
				s.promote(s.owner, newMaster)
			}
		})
		s.promote(newMaster, s.owner)

		writer.do("EXEC").mustEqual(s.moved(newMaster))
		writer.do("EXEC").mustEqual(noMulti)
		writer.do("GET", s.k1).mustEqual(bulk("v"))
		reader.do("EXEC").mustEqual(array(bulk("v")))
		if s.dialect.DemotionRedirectsBlocked {
			waiting.receive().mustEqual(s.moved(newMaster))
			waiting.do("PING").mustEqual("+PONG")
		} else {
			waiting.receive().mustEqual("-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)")
			waiting.expectClosed()
		}
		checkSubscriptions()
	}))
}

// replica returns the address of a replica of the master s.owner.
func replica(s *fixture) string {
	s.t.Helper()
	for _, addr := range s.c.Addrs() {
		if s.masterOf(addr) == s.owner {
			return addr
		}
	}
	s.t.Fatal("the owner of the slots has no replica")
	return ""
}

// replicaWithKey sets the key k1 to "v" and waits until a replica has this key. It returns a
// READONLY connection to that replica.
func replicaWithKey(s *fixture) *rawConn {
	s.t.Helper()
	s.admin[s.owner].ok("SET " + s.k1 + " v")
	w := s.dial(replica(s))
	w.ok("READONLY")
	waitUntil(s.t, "the replica has the key", func() bool { return w.do("GET", s.k1).text == bulk("v") })
	return w
}

// masterOf returns the address of the master that the node at addr replicates. It returns "" if the
// node is a master, or not connected to its master.
func (s *fixture) masterOf(addr string) string {
	role, err := s.c.Do(context.Background(), addr, "role")
	require.NoError(s.t, err)
	r := role.([]any)
	if r[0] != "slave" || r[3] != "connected" {
		return ""
	}
	return fmt.Sprintf("%v:%v", r[1], r[2])
}

// promoter is implemented by clusters whose nodes do not elect a new master.
type promoter interface {
	Promote(ctx context.Context, addr string) error
}

// promote makes the replica at addr replace the given master. It waits until the old master is a replica and all nodes
// know the new roles.
//
// The wait is needed because the test later restores the old roles with a second failover. A node that did not yet
// know of the first failover would refuse to vote for the second.
func (s *fixture) promote(addr, master string) {
	if p, ok := s.c.(promoter); ok {
		require.NoError(s.t, p.Promote(context.Background(), addr))
	} else {
		s.admin[addr].ok("CLUSTER FAILOVER")
	}
	waitUntil(s.t, addr+" has replaced "+master, func() bool {
		if s.masterOf(master) != addr {
			return false
		}
		for _, w := range s.admin {
			if s.masterIDSeenBy(w, master) != s.id[addr] {
				return false
			}
		}
		return true
	})
}

// masterIDSeenBy asks the node behind the connection w which master the node at addr replicates. It returns the ID of
// that master, or "-" if the node at addr is itself a master.
func (s *fixture) masterIDSeenBy(w *rawConn, addr string) string {
	for line := range strings.Lines(w.do("CLUSTER", "NODES").value()) {
		// line of CLUSTER NODES: <id> <addr> <flags> <master> ...
		if f := strings.Fields(line); f[0] == s.id[addr] {
			return f[3]
		}
	}
	return ""
}
