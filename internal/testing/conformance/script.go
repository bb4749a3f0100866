//go:build integration

package conformance

import "testing"

const (
	getArg  = "return redis.call('GET', ARGV[1])"
	getKey  = "return redis.call('GET', KEYS[1])"
	setArg  = "return redis.call('SET', ARGV[1], 'v')"
	setArgs = "redis.call('SET', ARGV[1], 'v') return redis.call('SET', ARGV[2], 'v')"
)

// scriptError returns the error reply that a node sends if `command` fails in the given line of a script.
func (s *fixture) scriptError(text, command, script string, line int) string {
	return "-" + s.dialect.Script.Reply(text, command, script, line)
}

// testScript checks which node runs a script, and which keys the script can access.
func testScript(t *testing.T, c Cluster) {
	texts := dialectOf(t, c).Script

	t.Run("only declared keys determine the node", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		for _, run := range []string{"EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO", "FCALL", "FCALL_RO"} {
			w.do(run, "no such script", "1", s.k1, s.keyInSecond).mustEqual(s.moved(s.owner))
			w.do(run, "no such script", "2", s.k1, s.keyInSecond).mustEqual(crossSlot)
		}
		w.do("EVAL", "return ARGV[1]", "0", s.k1).mustEqual(bulk(s.k1))
	}))

	t.Run("access to a key of another node", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.do("EVAL", getArg, "0", s.k1).mustEqual(s.scriptError(texts.NotLocal, "GET", getArg, 1))
		w.do("EVAL", setArg, "0", s.k1).mustEqual(s.scriptError(texts.NotLocal, "SET", setArg, 1))
		s.dial(s.owner).do("EVAL", getArg, "0", s.k1).mustEqual("$-1")
	}))

	t.Run("access to a key of a slot without an owner", withSlots(c, func(s *fixture) {
		s.setConfig("cluster-require-full-coverage", "no")
		s.unassign(testSlot)
		s.dial(s.owner).do("EVAL", getArg, "0", s.k1).mustEqual(s.scriptError(texts.NotServed, "GET", getArg, 1))
	}))

	t.Run("access to a missing key of a migrating slot", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		s.openSlot()
		w.do("EVAL", getArg, "0", s.k1).mustEqual(bulk("v"))
		w.do("EVAL", getArg, "0", s.k2).mustEqual(s.scriptError(texts.NotLocal, "GET", getArg, 1))
		w.do("EVAL", getArg, "1", s.k1, s.k2).mustEqual(s.scriptError(texts.NotLocal, "GET", getArg, 1))
	}))

	t.Run("ASKING applies to the whole script", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.asking("EVAL", setArgs, "1", s.k1, s.k1, s.k2).mustEqual("+OK")
		w.do("EVAL", getArg, "0", s.k1).mustEqual(s.scriptError(texts.NotLocal, "GET", getArg, 1))
		w.asking("EVAL", getArg, "0", s.k1).mustEqual(bulk("v"))
		w.do("EVAL", getKey, "1", s.k1).mustEqual(s.moved(s.owner))
	}))

	t.Run("when the cluster is down", withSlots(c, func(s *fixture) {
		s.failCluster()
		w := s.dial(s.owner)
		w.do("EVAL", getArg, "0", s.k1).mustEqual(s.scriptError(texts.Down, "GET", getArg, 1))
		s.setConfig("cluster-allow-reads-when-down", "yes")
		w.do("EVAL", getArg, "0", s.k1).mustEqual("$-1")
		w.do("EVAL", setArg, "0", s.k1).mustEqual(s.scriptError(texts.DownReadOnly, "SET", setArg, 1))
	}))

	t.Run("access to keys of two slots", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("EVAL", setArgs, "0", s.k1, s.keyInSecond).mustEqual("+OK")
		w.do("EVAL", setArgs, "1", s.k1, s.k1, s.keyInSecond).mustEqual("+OK")

		script := "#!lua\n" + setArgs
		w.do("EVAL", script, "0", s.k1, s.k2).mustEqual("+OK")
		w.do("EVAL", script, "0", s.k1, s.keyInSecond).mustEqual(s.scriptError(texts.CrossSlot, "SET", script, 2))
		w.do("EVAL", script, "1", s.keyInSecond, s.k1, s.k2).mustEqual(s.scriptError(texts.CrossSlot, "SET", script, 2))
		allowed := "#!lua flags=allow-cross-slot-keys\n" + setArgs
		w.do("EVAL", allowed, "0", s.k1, s.keyInSecond).mustEqual("+OK")
	}))

	t.Run("a script with the flag no-cluster", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("EVAL", "#!lua flags=no-cluster\nreturn 1", "0").mustEqual("-ERR Can not run script on cluster, 'no-cluster' flag is set.")
	}))
}
