//go:build integration

package conformance

import (
	"strconv"
	"testing"
)

// testPubSub checks which nodes deliver a message, and what happens to a shard subscription when its node loses the
// slot. Other tests check which nodes accept a shard subscription; see the rules in the comment of Protocol.
func testPubSub(t *testing.T, c Cluster) {
	t.Run("PUBLISH reaches the subscribers of all nodes", withSlots(c, func(s *fixture) {
		var subscribers []*rawConn
		for _, addr := range c.Addrs() {
			w := s.dial(addr)
			w.do("SUBSCRIBE", s.k1).mustEqual(confirmation("subscribe", s.k1, 1))
			subscribers = append(subscribers, w)
		}
		for _, addr := range c.Addrs() {
			s.admin[addr].do("PUBLISH", s.k1, "m").mustEqual(":1")
			for _, w := range subscribers {
				w.receive().mustEqual(array(bulks("message", s.k1, "m")...))
			}
		}
	}))

	t.Run("a pattern subscriber counts once for each pattern", withSlots(c, func(s *fixture) {
		w := s.dial(s.other)
		w.do("PSUBSCRIBE", "*"+s.t.Name()+"*").mustEqual(confirmation("psubscribe", "*"+s.t.Name()+"*", 1))
		w.do("PSUBSCRIBE", s.k1).mustEqual(confirmation("psubscribe", s.k1, 2))
		s.admin[s.other].do("PUBLISH", s.k1, "m").mustEqual(":2")
	}))

	t.Run("SETSLOT NODE ends shard subscriptions", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("SSUBSCRIBE", s.k1).mustEqual(confirmation("ssubscribe", s.k1, 1))
		w.do("SSUBSCRIBE", s.keyInSecond).mustEqual(confirmation("ssubscribe", s.keyInSecond, 2))
		s.openSlot()
		s.admin[s.owner].do("SPUBLISH", s.k1, "m").mustEqual(":1")
		w.receive().mustEqual(array(bulks("smessage", s.k1, "m")...))
		s.setSlot(s.other, testSlot, "STABLE") // end the import first, or a Valkey node would claim the slot
		s.assignToOther()
		w.receive().mustEqual(confirmation("sunsubscribe", s.k1, 1))
		want := s.moved(s.other)
		if s.dialect.UnsubscribesAnywhere {
			want = confirmation("sunsubscribe", s.k1, 1)
		}
		w.do("SUNSUBSCRIBE", s.k1).mustEqual(want)
		s.admin[s.owner].do("SPUBLISH", s.keyInSecond, "m").mustEqual(":1")
		w.receive().mustEqual(array(bulks("smessage", s.keyInSecond, "m")...))
	}))

	t.Run("DELSLOTS ends shard subscriptions", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("SSUBSCRIBE", s.k1).mustEqual(confirmation("ssubscribe", s.k1, 1))
		s.unassign(testSlot)
		w.receive().mustEqual(confirmation("sunsubscribe", s.k1, 0))
		w.do("PING").mustEqual("+PONG") // the reply +PONG proves that no subscription is left; a subscribed connection would get an array
	}))

	t.Run("ASKING opens a channel of a slot that is imported", withSlots(c, func(s *fixture) {
		s.openSlot()
		w := s.dial(s.other)
		w.do("SSUBSCRIBE", s.k1).mustEqual(s.moved(s.owner))
		w.asking("SSUBSCRIBE", s.k1).mustEqual(confirmation("ssubscribe", s.k1, 1))
	}))

	if len(c.Addrs()) > len(c.Masters()) {
		t.Run("SPUBLISH reaches the master and its replicas", withSlots(c, testShardMessages))
	}
}

func testShardMessages(s *fixture) {
	nodes := []string{s.owner, replica(s)}
	var subscribers []*rawConn
	for _, addr := range nodes {
		w := s.dial(addr)
		w.do("SSUBSCRIBE", s.k1).mustEqual(confirmation("ssubscribe", s.k1, 1))
		subscribers = append(subscribers, w)
	}
	for _, addr := range nodes {
		s.admin[addr].do("SPUBLISH", s.k1, "m").mustEqual(":1")
		for _, w := range subscribers {
			w.receive().mustEqual(array(bulks("smessage", s.k1, "m")...))
		}
	}
}

// failoverEndsSubscriptions subscribes to a shard channel on s.owner and on newMaster. Call it before the failover.
//
// Call the returned function after the failover. The function checks that the old master has ended the subscription
// and accepts a new SSUBSCRIBE. In some server versions, newMaster ends its subscription too. For these versions, the
// function checks both nodes.
func (s *fixture) failoverEndsSubscriptions(newMaster string) (check func()) {
	old, promoted := s.dial(s.owner), s.dial(newMaster)
	for _, w := range []*rawConn{old, promoted} {
		w.do("SSUBSCRIBE", s.k1).mustEqual(confirmation("ssubscribe", s.k1, 1))
	}
	return func() {
		for w, ended := range map[*rawConn]bool{old: true, promoted: s.dialect.PromotionEndsSubscriptions} {
			if ended {
				w.receive().mustEqual(confirmation("sunsubscribe", s.k1, 0))
				w.do("SSUBSCRIBE", s.k1).mustEqual(confirmation("ssubscribe", s.k1, 1))
			}
		}
		s.admin[newMaster].do("SPUBLISH", s.k1, "m").mustEqual(":1")
		for _, w := range []*rawConn{old, promoted} {
			w.receive().mustEqual(array(bulks("smessage", s.k1, "m")...))
		}
	}
}

// confirmation returns the message that confirms the beginning or the end of a subscription.
func confirmation(word, channel string, subscriptions int) string {
	return array(bulk(word), bulk(channel), ":"+strconv.Itoa(subscriptions))
}
