//go:build integration

package conformance

import (
	"strings"
	"testing"
)

// testBlockedClients blocks a client on a key. Then the key's slot moves to another node, or the cluster fails. The
// test checks the reply that the blocked client gets.
func testBlockedClients(t *testing.T, c Cluster) {
	t.Run("the slot moves to another node", withSlots(c, func(s *fixture) {
		waiting := blockClients(s)
		s.assignToOther()
		for _, w := range waiting {
			w.receive().mustEqual(s.moved(s.other))
			w.do("PING").mustEqual("+PONG")
		}
	}))

	t.Run("the slot is no longer served", withSlots(c, func(s *fixture) {
		s.setConfig("cluster-require-full-coverage", "no")
		waiting := append(blockClients(s), blockOnStreamGroup(s))
		s.unassign(testSlot)
		for _, w := range waiting {
			w.receive().mustEqual(notServed)
		}
	}))

	t.Run("the cluster is down", withSlots(c, func(s *fixture) {
		waiting := append(blockClients(s), blockOnStreamGroup(s))
		s.failCluster()
		for _, w := range waiting {
			w.receive().mustEqual(clusterDown)
		}
	}))

	t.Run("the slot is no longer importing", withSlots(c, func(s *fixture) {
		s.openSlot()
		served, left := s.dial(s.other), s.dial(s.other)
		served.ok("ASKING")
		blockClient(s, s.other, served, "BLPOP", s.k1, "0")
		left.ok("ASKING")
		blockClient(s, s.other, left, "BLPOP", s.k2, "0")
		s.dial(s.other).asking("RPUSH", s.k1, "v").mustEqual(":1")
		served.receive().mustEqual(array(bulks(s.k1, "v")...))
		s.setSlot(s.other, testSlot, "STABLE")
		left.receive().mustEqual(s.moved(s.owner))
	}))
}

// blockOnStreamGroup connects a client to s.owner, and makes it wait for new entries in an existing stream.
func blockOnStreamGroup(s *fixture) *rawConn {
	s.t.Helper()
	w := s.dial(s.owner)
	w.ok("XGROUP CREATE " + s.k3 + " g $ MKSTREAM")
	blockClient(s, s.owner, w, "XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", s.k3, ">")
	return w
}

// blockClients connects several clients to s.owner, and makes them wait for keys that do not exist. Each client uses a
// different blocking command.
func blockClients(s *fixture) []*rawConn {
	s.t.Helper()
	var waiting []*rawConn
	for _, request := range []string{
		"BLPOP k1 k2 0", "BRPOP k1 0", "BLMOVE k1 k2 LEFT RIGHT 0", "BRPOPLPUSH k1 k2 0", "BLMPOP 0 1 k1 LEFT",
		"BZPOPMIN k1 0", "BZPOPMAX k1 k2 0", "BZMPOP 0 1 k1 MIN", "XREAD BLOCK 0 STREAMS k1 $",
	} {
		request = strings.NewReplacer("k1", s.k1, "k2", s.k2).Replace(request)
		w := s.dial(s.owner)
		blockClient(s, s.owner, w, strings.Split(request, " ")...)
		waiting = append(waiting, w)
	}
	return waiting
}

// blockClient sends a request, and waits until the node at addr has blocked the client.
func blockClient(s *fixture, addr string, w *rawConn, args ...string) {
	s.t.Helper()
	count := func() int { return infoInt(s.admin[addr].do("INFO", "clients").text, "blocked_clients") }
	before := count()
	w.send(args...)
	waitUntil(s.t, args[0]+" waits", func() bool { return count() == before+1 })
}
