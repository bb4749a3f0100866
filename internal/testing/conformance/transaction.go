//go:build integration

package conformance

import "testing"

// testTransaction checks how redirects affect MULTI, WATCH and EXEC.
func testTransaction(t *testing.T, c Cluster) {
	t.Run("a redirect while queueing aborts the transaction", withSlots(c, func(s *fixture) {
		aborts := func(addr, want string, args ...string) {
			s.t.Helper()
			w := s.dial(addr)
			w.ok("MULTI")
			w.queue("PING")
			w.do(args...).mustEqual(want)
			w.do("EXEC").mustEqual(execAbort)
			w.do("EXEC").mustEqual(noMulti)
		}
		aborts(s.other, s.moved(s.owner), "GET", s.k1)
		aborts(s.owner, crossSlot, "MGET", s.k1, s.keyInSecond)
		s.unassign(testSlot)
		aborts(s.owner, notServed, "GET", s.k1)
		aborts(s.owner, clusterDown, "GET", s.keyInSecond)
	}))

	t.Run("missing keys of a migrating slot end the transaction", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		s.openSlot()
		for refusal, request := range map[string][]string{s.ask(): {"GET", s.k2}, tryAgain: {"MGET", s.k1, s.k2}} {
			atOnce, atExec := refusal, execAbort
			if s.dialect.AskOnlyAtExec {
				atOnce, atExec = "+QUEUED", refusal
			}
			w.ok("MULTI")
			w.queue("PING")
			w.do(request...).mustEqual(atOnce)
			w.do("EXEC").mustEqual(atExec)
			w.do("EXEC").mustEqual(noMulti)
		}
	}))

	t.Run("commands queued before the error do not run", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("MULTI")
		w.queue("SET " + s.k1 + " v")
		w.do("MGET", s.k1, s.keyInSecond).mustEqual(crossSlot)
		w.queue("SET " + s.k2 + " v")
		w.do("EXEC").mustEqual(execAbort)
		w.do("EXISTS", s.k1, s.k2).mustEqual(":0")
	}))

	t.Run("DISCARD ends an aborted transaction", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.ok("MULTI")
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		w.ok("DISCARD")
		w.do("EXEC").mustEqual(noMulti)
	}))

	t.Run("keys of two slots are detected at EXEC", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("MULTI")
		w.queue("SET "+s.k1+" v", "SET "+s.keyInSecond+" v")
		w.do("EXEC").mustEqual(crossSlot)
		w.do("EXEC").mustEqual(noMulti)
		w.do("EXISTS", s.k1).mustEqual(":0")
		w.do("EXISTS", s.keyInSecond).mustEqual(":0")
	}))

	t.Run("EXEC returns MOVED", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("WATCH "+s.k1, "MULTI")
		w.queue("SET "+s.k1+" v", "GET "+s.k2)
		s.assignToOther()
		w.do("EXEC").mustEqual(s.moved(s.other))
		w.do("EXEC").mustEqual(noMulti)
	}))

	t.Run("EXEC returns ASK", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("MULTI")
		w.queue("SET "+s.k1+" v", "GET "+s.k2)
		s.openSlot()
		w.do("EXEC").mustEqual(s.ask())
		w.do("EXEC").mustEqual(noMulti)
	}))

	t.Run("EXEC returns TRYAGAIN", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET "+s.k1+" v", "MULTI")
		w.queue("GET "+s.k1, "GET "+s.k2)
		s.openSlot()
		w.do("EXEC").mustEqual(tryAgain)
		w.do("EXEC").mustEqual(noMulti)
		w = s.dial(s.other)
		w.ok("ASKING", "MULTI")
		w.queue("SET "+s.k1+" v", "SET "+s.k2+" v")
		w.do("EXEC").mustEqual(tryAgain)
		w.asking("EXISTS", s.k1).mustEqual(":0")
	}))

	t.Run("ASKING applies until EXEC", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.ok("ASKING", "MULTI")
		w.queue("SET "+s.k1+" v", "GET "+s.k1)
		w.do("EXEC").mustEqual(array("+OK", bulk("v")))
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
	}))

	t.Run("ASKING applies until DISCARD", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.ok("ASKING", "MULTI")
		w.queue("GET "+s.k1, "GET "+s.k1)
		w.ok("DISCARD")
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
	}))

	t.Run("WATCH is redirected like other commands", withSlots(c, func(s *fixture) {
		s.dial(s.owner).ok("WATCH " + s.k1 + " " + s.k2)
		w := s.dial(s.other)
		w.do("WATCH", s.k1).mustEqual(s.moved(s.owner))
		w.do("WATCH", s.k1, s.keyInSecond).mustEqual(crossSlot)
		s.openSlot()
		w.do("WATCH", s.k1).mustEqual(s.moved(s.owner))
		w.asking("WATCH", s.k1).mustEqual("+OK")
		s.dial(s.owner).do("WATCH", s.k1).mustEqual(s.ask())
	}))
}
