//go:build integration

package conformance

import "testing"

// testMigrateCommandIsServed checks rule 3 in the comment of Protocol: if a
// slot is being moved, both the old and the new owner serve MIGRATE.
func testMigrateCommandIsServed(t *testing.T, c Cluster) {
	t.Run("at the old owner", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.owner)
		w.do("EXISTS", s.k1).mustEqual(s.ask())
		w.do(s.migrate(s.other, "KEYS", s.k1)...).mustEqual("+NOKEY")
		w.do(s.migrate(s.other, "KEYS", s.k1, s.k2)...).mustEqual("+NOKEY")
	}))

	t.Run("at the new owner without ASKING", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.do(s.migrate(s.owner, "KEYS", s.k1)...).mustEqual(s.moved(s.owner))
		s.openSlot()
		w.do("EXISTS", s.k1).mustEqual(s.moved(s.owner))
		w.do(s.migrate(s.owner, "KEYS", s.k1)...).mustEqual("+NOKEY")
	}))
}

// testMigratingSlot checks how the old owner of a slot replies during a migration. See rule 4 in the doc comment of
// the function Protocol.
func testMigratingSlot(t *testing.T, c Cluster) {
	t.Run("ASK for missing keys", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.owner)
		w.do("GET", s.k1).mustEqual(s.ask())
		w.do("SET", s.k1, "v").mustEqual(s.ask())
		w.do("MGET", s.k1, s.k2).mustEqual(s.ask())
		w.do("MGET", s.k1, s.k1).mustEqual(s.ask())
		w.do("WATCH", s.k1).mustEqual(s.ask())
		w.do("EVAL", "return 1", "1", s.k1).mustEqual(s.ask())
		w.asking("GET", s.k1).mustEqual(s.ask())
	}))

	t.Run("TRYAGAIN", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET "+s.k1+" v", "SET "+s.k2+" v")
		s.openSlot()
		w.do("MGET", s.k1, s.k3).mustEqual(tryAgain)
		w.do("MGET", s.k3, s.k1).mustEqual(tryAgain)
		w.do("MSET", s.k1, "w", s.k3, "w").mustEqual(tryAgain)
		w.do("EVAL", "return 1", "2", s.k1, s.k3).mustEqual(tryAgain)
		w.do(s.migrate(s.other, "KEYS", s.k2)...).mustEqual("+OK")
		w.do("MGET", s.k1, s.k2).mustEqual(tryAgain)
		w.do("GET", s.k1).mustEqual(bulk("v"))
	}))

	t.Run("served if all keys exist", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET "+s.k1+" v", "SET "+s.k2+" v")
		s.openSlot()
		w.ok("SET " + s.k1 + " w")
		w.do("MGET", s.k1, s.k2).mustEqual(array(bulk("w"), bulk("v")))
		w.do("DEL", s.k1, s.k2).mustEqual(":2")
		w.do("DEL", s.k1, s.k2).mustEqual(s.ask())
	}))

	t.Run("sharded channels are always served", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.owner)
		w.do("SPUBLISH", s.k1, "m").mustEqual(":0")
		w.do("SSUBSCRIBE", s.k1).mustEqual(array(bulk("ssubscribe"), bulk(s.k1), ":1"))
	}))
}

// testImportingSlot checks how the new owner of a slot replies during a migration. See rule 5 in the comment of
// Protocol.
func testImportingSlot(t *testing.T, c Cluster) {
	t.Run("MOVED without ASKING", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		w.do("MGET", s.k1, s.k2).mustEqual(s.moved(s.owner))
		w.do("SET", s.k1, "v").mustEqual(s.moved(s.owner))
		w.do("RESTORE", s.k1, "0", "x").mustEqual(s.moved(s.owner))
		w.do("SSUBSCRIBE", s.k1).mustEqual(s.moved(s.owner))
	}))

	t.Run("ASKING affects one command", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.ok("ASKING", "SET "+s.k1+" v")
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		w.asking("GET", s.k1).mustEqual(bulk("v"))
		w.asking("PING").mustEqual("+PONG")
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		w.ok("ASKING", "ASKING")
		w.do("GET", s.k2).mustEqual("$-1")
		w.do("GET", s.k2).mustEqual(s.moved(s.owner))
	}))

	t.Run("ASKING has no effect without an importing slot", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.asking("GET", s.k1).mustEqual(s.moved(s.owner))
	}))

	t.Run("TRYAGAIN", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.asking("MGET", s.k1, s.k2).mustEqual(tryAgain)
		w.do("MGET", s.k1, s.k2).mustEqual(s.moved(s.owner))
		w.asking("MSET", s.k1, "v", s.k2, "v").mustEqual(tryAgain)
		w.asking("SET", s.k1, "v").mustEqual("+OK")
		w.asking("MGET", s.k1, s.k2).mustEqual(tryAgain)
		w.asking("SET", s.k2, "w").mustEqual("+OK")
		w.asking("MGET", s.k1, s.k2).mustEqual(array(bulk("v"), bulk("w")))
		w.asking("DEL", s.k1, s.k2).mustEqual(":2")
	}))

	t.Run("keys stay after an abandoned import", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.ok("ASKING", "SET "+s.k1+" v")
		s.setSlot(s.other, testSlot, "STABLE")
		want := array(bulk(s.k1))
		if s.dialect.HidesUnservedKeys {
			want = array()
		}
		w.do("CLUSTER", "GETKEYSINSLOT", number(testSlot), "10").mustEqual(want)
		s.openSlot()
		w.asking("GET", s.k1).mustEqual(bulk("v"))
	}))

	t.Run("RESTORE-ASKING needs no ASKING", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		payload := dump(s, "v")
		w.do("RESTORE-ASKING", s.k1, "0", payload).mustEqual(s.moved(s.owner))
		s.openSlot()
		w.do("RESTORE-ASKING", s.k1, "0", payload).mustEqual("+OK")
		w.do("GET", s.k1).mustEqual(s.moved(s.owner))
		w.asking("GET", s.k1).mustEqual(bulk("v"))
	}))
}

// dump returns the DUMP payload of a string value. To get the payload, it briefly stores the value on the node
// s.owner.
func dump(s *fixture, value string) string {
	s.t.Helper()
	w := s.admin[s.owner]
	w.ok("SET " + s.k3 + " " + value)
	payload := w.do("DUMP", s.k3).value()
	w.do("DEL", s.k3).mustEqual(":1")
	return payload
}
