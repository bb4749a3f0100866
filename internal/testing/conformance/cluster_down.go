//go:build integration

package conformance

import "testing"

// testClusterDown checks how a node replies while its cluster state is "fail". See rule 2 in the comment of Protocol.
func testClusterDown(t *testing.T, c Cluster) {
	t.Run("commands with keys are rejected", withSlots(c, func(s *fixture) {
		w, queued := s.dial(s.owner), s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		queued.ok("MULTI")
		queued.queue("GET " + s.k1)
		s.failCluster()
		w.do("GET", s.k1).mustEqual(clusterDown)
		w.do("SET", s.k1, "w").mustEqual(clusterDown)
		w.do("MGET", s.k1, s.k2).mustEqual(clusterDown)
		w.do("WATCH", s.k1).mustEqual(clusterDown)
		w.do("EVAL", "return 1", "1", s.k1).mustEqual(clusterDown)
		queued.do("EXEC").mustEqual(clusterDown)
		queued.do("EXEC").mustEqual(noMulti)
	}))

	t.Run("takes precedence over rule 3, MIGRATE", withSlots(c, func(s *fixture) {
		s.openSlot()
		s.failCluster()
		w := s.dial(s.owner)
		w.do(s.migrate(s.other, "KEYS", s.k1)...).mustEqual(clusterDown)
		w.do("GET", s.k1).mustEqual(clusterDown)
	}))

	t.Run("takes precedence over rule 7, MOVED", withSlots(c, func(s *fixture) {
		s.assignToOther()
		w := s.dial(s.owner)
		w.do("GET", s.k1).mustEqual(s.moved(s.other))
		s.failCluster()
		w.do("GET", s.k1).mustEqual(clusterDown)
	}))

	t.Run("reads are served if the configuration allows them", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		s.failCluster()
		s.setConfig("cluster-allow-reads-when-down", "yes")
		w.do("GET", s.k1).mustEqual(bulk("v"))
		w.do("MGET", s.k1, s.k2).mustEqual(array(bulk("v"), "$-1"))
		w.do("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", s.k1).mustEqual(bulk("v"))
		w.do("SET", s.k1, "w").mustEqual(readsOnly)
		w.do("DEL", s.k2).mustEqual(readsOnly)
		w.ok("MULTI")
		w.queue("GET " + s.k1)
		w.do("EXEC").mustEqual(array(bulk("v")))
	}))

	t.Run("allowed reads are still redirected", withSlots(c, func(s *fixture) {
		s.assignToOther()
		s.failCluster()
		s.setConfig("cluster-allow-reads-when-down", "yes")
		w := s.dial(s.owner)
		w.do("GET", s.k1).mustEqual(s.moved(s.other))
		w.do("SET", s.k1, "v").mustEqual(readsOnly)
	}))

	t.Run("sharded channels are served", withSlots(c, func(s *fixture) {
		s.failCluster()
		w := s.dial(s.owner)
		w.do("SPUBLISH", s.k1, "m").mustEqual(":0")
		w.do("SSUBSCRIBE", s.k1).mustEqual(array(bulk("ssubscribe"), bulk(s.k1), ":1"))
	}))

	t.Run("sharded channels are rejected if the configuration forbids them", withSlots(c, func(s *fixture) {
		s.failCluster()
		s.setConfig("cluster-allow-pubsubshard-when-down", "no")
		s.setConfig("cluster-allow-reads-when-down", "yes")
		w := s.dial(s.owner)
		w.do("SPUBLISH", s.k1, "m").mustEqual(clusterDown)
		w.do("SSUBSCRIBE", s.k1).mustEqual(clusterDown)
	}))
}
