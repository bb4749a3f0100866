//go:build integration

package conformance

import "testing"

// testOrderOfChecks checks which error a node returns if a request has several errors.
func testOrderOfChecks(t *testing.T, c Cluster) {
	const arity = "-ERR wrong number of arguments for 'get' command"

	t.Run("unknown command before redirect", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.do("NOSUCH", s.k1).hasPrefix("-ERR unknown command 'NOSUCH', with args beginning with: '" + s.k1 + "'")
		w.do("CLUSTER", "NOSUCH").mustEqual("-ERR unknown subcommand 'NOSUCH'. Try CLUSTER HELP.")
	}))

	t.Run("number of arguments before redirect", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.do("GET").mustEqual(arity)
		w.do("GET", s.k1, s.k1).mustEqual(arity)
		w.do("CLUSTER").mustEqual("-ERR wrong number of arguments for 'cluster' command")
		w.do("CLUSTER", "KEYSLOT").mustEqual("-ERR wrong number of arguments for 'cluster|keyslot' command")
	}))

	t.Run("both abort a transaction", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		for _, request := range [][]string{{"NOSUCH"}, {"GET"}} {
			w.ok("MULTI")
			w.do(request...).hasPrefix("-ERR ")
			w.do("EXEC").mustEqual(execAbort)
		}
	}))

	t.Run("redirect before type and syntax", withSlots(c, func(s *fixture) {
		const syntax = "-ERR syntax error"
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		w.do("LPUSH", s.k1, "v").mustEqual("-WRONGTYPE Operation against a key holding the wrong kind of value")
		w.do("SET", s.k1, "v", "NOSUCH").mustEqual(syntax)
		s.openSlot()
		w.do("SET", s.k2, "v", "NOSUCH").mustEqual(s.ask())
		w = s.dial(s.other)
		w.do("LPUSH", s.k1, "v").mustEqual(s.moved(s.owner))
		w.do("SET", s.k1, "v", "NOSUCH").mustEqual(s.moved(s.owner))
		w.do("MSET", s.k1, "v", s.k2).mustEqual(s.moved(s.owner))
	}))

	t.Run("redirect before the rules for subscribers", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("SUBSCRIBE", s.k1).mustEqual(array(bulk("subscribe"), bulk(s.k1), ":1"))
		w.do("GET", s.k1).mustEqual("-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
		s.assignToOther()
		w.do("GET", s.k1).mustEqual(s.moved(s.other))
	}))

	t.Run("redirect before and after a pause", withSlots(c, func(s *fixture) {
		pauser, w := s.admin[s.owner], s.dial(s.owner)
		pauser.ok("CLIENT PAUSE 60000 WRITE")
		s.t.Cleanup(func() { pauser.ok("CLIENT UNPAUSE") })
		w.do("GET", s.k1).mustEqual("$-1")
		w.do("MSET", s.k1, "v", s.keyInSecond, "v").mustEqual(crossSlot)
		w.send("SET", s.k1, "v")
		want := s.moved(s.other)
		if s.dialect.ReplicatesSetSlot { // here, CLUSTER SETSLOT in assignToOther would block until CLIENT UNPAUSE
			s.unassign(testSlot)
			want = notServed
		} else {
			s.assignToOther()
		}
		pauser.ok("CLIENT UNPAUSE")
		w.receive().mustEqual(want)
	}))

	t.Run("commands that are not allowed in a cluster", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SELECT 0")
		w.do("SELECT", "1").mustEqual("-" + s.dialect.SelectError)
		w.do("SWAPDB", "0", "1").mustEqual("-ERR SWAPDB is not allowed in cluster mode")
		w.do("REPLICAOF", "127.0.0.1", "1").mustEqual("-ERR REPLICAOF not allowed in cluster mode.")
		w.do("SLAVEOF", "NO", "ONE").mustEqual("-ERR REPLICAOF not allowed in cluster mode.")
		w.do("FAILOVER").mustEqual("-ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.")
	}))

	t.Run("redirect before commands that are not allowed in a cluster", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("MOVE", s.k1, "1").mustEqual("-" + s.dialect.MoveError)
		w.do("COPY", s.k1, s.k2, "DB", "1").mustEqual("-" + s.dialect.CopyError)
		w = s.dial(s.other)
		w.do("MOVE", s.k1, "1").mustEqual(s.moved(s.owner))
		w.do("COPY", s.k1, s.k2, "DB", "1").mustEqual(s.moved(s.owner))
		w.do("COPY", s.k1, s.keyInSecond, "DB", "1").mustEqual(crossSlot)
	}))
}
