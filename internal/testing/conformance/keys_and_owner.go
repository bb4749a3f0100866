//go:build integration

package conformance

import "testing"

// testSlotOfKeys checks how a node determines the slot of a command. The node does this first. Only then does it apply
// the rules that are listed in the doc comment of the function Protocol.
func testSlotOfKeys(t *testing.T, c Cluster) {
	firstKeyNotServed := notServed // expected reply if a command has keys in two slots, and the first slot has no owner
	if dialectOf(t, c).CrossSlotFirst {
		firstKeyNotServed = crossSlot
	}

	t.Run("the slot of the first key has no owner", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		s.unassign(testSlot)
		w.do("GET", s.k1).mustEqual(notServed)
		w.do("SET", s.k1, "v").mustEqual(notServed)
		w.do("MGET", s.k1, s.keyInSecond).mustEqual(firstKeyNotServed)
		w.do("EVAL", "return 1", "1", s.k1).mustEqual(notServed)
		w.do("SSUBSCRIBE", s.k1).mustEqual(notServed)
		w.do("MGET", s.keyInSecond, s.k1).mustEqual(crossSlot)
	}))

	t.Run("CROSSSLOT", withSlots(c, func(s *fixture) {
		for _, addr := range c.Masters() {
			w := s.dial(addr)
			w.do("MGET", s.k1, s.keyInSecond).mustEqual(crossSlot)
			w.do("MGET", s.k1, s.k2, s.keyInSecond).mustEqual(crossSlot)
			w.do("MSET", s.k1, "v", s.keyInSecond, "v").mustEqual(crossSlot)
			w.do("DEL", s.keyInSecond, s.k1).mustEqual(crossSlot)
			w.do("WATCH", s.k1, s.keyInSecond).mustEqual(crossSlot)
			w.do("SSUBSCRIBE", s.k1, s.keyInSecond).mustEqual(crossSlot)
		}
		s.admin[s.owner].do("EXISTS", s.k1).mustEqual(":0")
	}))

	t.Run("CROSSSLOT takes precedence when the cluster is down", withSlots(c, func(s *fixture) {
		s.failCluster()
		w := s.dial(s.owner)
		w.do("MGET", s.k1, s.keyInSecond).mustEqual(crossSlot)
		w.do("MGET", s.keyInSecond, s.k1).mustEqual(firstKeyNotServed)
	}))

	t.Run("a repeated key counts once", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.asking("MGET", s.k1, s.k1).mustEqual(array("$-1", "$-1"))
		w.asking("MGET", s.k1, s.k1, s.k2).mustEqual(tryAgain)
	}))

	t.Run("an expired key counts as missing", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v PX 50")
		s.openSlot()
		waitUntil(t, "the key has expired", func() bool { return w.do("GET", s.k1).text != bulk("v") })
		w.do("GET", s.k1).mustEqual(s.ask())
	}))
}

// testCommandsWithoutKeys checks that a node serves commands without keys in every state. This is rule 1 in the doc
// comment of Protocol.
func testCommandsWithoutKeys(t *testing.T, c Cluster) {
	serves := func(w *rawConn) {
		w.t.Helper()
		w.do("PING").mustEqual("+PONG")
		w.do("ECHO", "x").mustEqual(bulk("x"))
		w.do("EVAL", "return 1", "0").mustEqual(":1")
		w.do("KEYS", "no such key").mustEqual("*0")
		w.do("EXEC").mustEqual(noMulti)
		w.ok("MULTI")
		w.queue("PING")
		w.do("EXEC").mustEqual(array("+PONG"))
	}
	t.Run("at every node", withSlots(c, func(s *fixture) {
		for _, addr := range c.Addrs() {
			serves(s.dial(addr))
		}
	}))
	t.Run("when the cluster is down", withSlots(c, func(s *fixture) {
		s.failCluster()
		serves(s.dial(s.owner))
	}))
	t.Run("PUBLISH needs no slot", withSlots(c, func(s *fixture) {
		s.failCluster()
		for _, addr := range c.Addrs() {
			s.dial(addr).do("PUBLISH", s.k1, "m").mustEqual(":0")
		}
	}))
}

// testOwnerOrMoved checks rule 7 in the comment of Protocol: the owner of a slot serves the
// command, and other nodes reply MOVED.
func testOwnerOrMoved(t *testing.T, c Cluster) {
	t.Run("the owner serves", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("GET", s.k1).mustEqual("$-1")
		w.ok("SET "+s.k1+" v", "WATCH "+s.k1)
		w.do("MGET", s.k1, s.k2).mustEqual(array(bulk("v"), "$-1"))
		w.do("EVAL", "return KEYS[1]", "1", s.k1).mustEqual(bulk(s.k1))
		w.asking("GET", s.k1).mustEqual(bulk("v"))
	}))

	t.Run("the owner serves sharded channels", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("SPUBLISH", s.k1, "m").mustEqual(":0")
		w.do("SSUBSCRIBE", s.k1).mustEqual(array(bulk("ssubscribe"), bulk(s.k1), ":1"))
	}))

	t.Run("another master redirects to the owner", withSlots(c, func(s *fixture) {
		for _, addr := range c.Masters() {
			if addr == s.owner {
				continue
			}
			w := s.dial(addr)
			for _, mode := range []string{"READWRITE", "READONLY", "ASKING"} {
				w.ok(mode)
				w.do("GET", s.k1).mustEqual(s.moved(s.owner))
			}
			w.do("SET", s.k1, "v").mustEqual(s.moved(s.owner))
			w.do("MGET", s.k1, s.k2).mustEqual(s.moved(s.owner))
			w.do("WATCH", s.k1).mustEqual(s.moved(s.owner))
			w.do("EVAL", "return 1", "1", s.k1).mustEqual(s.moved(s.owner))
			w.do("SPUBLISH", s.k1, "m").mustEqual(s.moved(s.owner))
			w.do("SSUBSCRIBE", s.k1).mustEqual(s.moved(s.owner))
		}
	}))

	t.Run("MOVED has the preferred endpoint type", withSlots(c, func(s *fixture) {
		_, port := hostPort(s, s.other)
		s.assignToOther()
		w := s.dial(s.owner)
		s.setConfig("cluster-preferred-endpoint-type", "unknown-endpoint")
		w.do("GET", s.k1).mustEqual(s.moved(":" + port))
		s.setConfig("cluster-preferred-endpoint-type", "hostname")
		w.do("GET", s.k1).mustEqual(s.moved("?:" + port))
	}))
}
