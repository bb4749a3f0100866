package pubsub

import (
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A core decides which subscriptions to make at which nodes. It is not safe for concurrent use.
//
// Its methods receive events, together with the current time. In response, the core sends commands to nodes and queues
// messages for Subscribers.
//
// A subscription on one particular node is called a placement. core.placeTopics moves each placement to the right node.
type core struct {
	net    network
	opts   Options
	common *common

	slots       *slotmap.Map    // nil until the first slot map is loaded
	members     map[string]bool // addresses in the slot map that can have subscriptions; the value is true for masters
	topics      map[Topic]*subscription
	nodes       map[string]*node // keyed by address
	defaultNode string           // address of the default node, which gets the new subscriptions that any node can serve (SUBSCRIBE and PSUBSCRIBE)
	classic     int              // number of such subscriptions
	homeSlot    uint16           // slot of the first of them; see bestDefaultNode
	seq         uint64           // sequence number of the last request sent to any node
	placements  int              // counter for placement.number

	todo        []*placement               // placements that the method `placeTopics` must check
	withdrawn   commandList                // unsubscribe commands that were not sent yet
	paused      map[*placement]struct{}    // placements whose next attempt to subscribe waits until placement.retryAt
	interrupted map[*subscription]struct{} // subscriptions that are waiting for a confirmation from a node
	unused      map[*subscription]struct{} // subscriptions without Subscribers; see core.leave
	due         time.Time                  // when c.tick must run next; zero if nothing is scheduled

	resubscribed int64 // how often an interrupted subscription was restored
}

// A network carries out the decisions of a core. Its methods must not block.
type network interface {
	// connect starts to open a connection to n. The implementation must later call core.connected or
	// core.disconnected.
	connect(n *node)
	send(n *node, request []byte)
	disconnect(n *node)
	// probe opens a second connection to n, and closes it again. The implementation must later call core.probed.
	probe(n *node)
	// refresh requests a new slot map, but does not wait for it.
	refresh()
	// checkSlots is like refresh, but loads a slot map only if the nodes have changed. See Options.Check.
	checkSlots(replicas []string)
	// storeMoved records in the slot map that the slot has moved to addr. `from` is the outdated slot map that was
	// used to choose the wrong node.
	storeMoved(slot uint16, addr string, from *slotmap.Map)
	// schedule makes sure that core.tick is called at the time core.due.
	schedule()
}

// A subscription is shared by all Subscribers of the same topic.
type subscription struct {
	topic      Topic
	users      []*Subscriber
	placements []*placement // never empty

	live     bool      // true if the subscription is confirmed on all nodes where it is needed
	begun    bool      // the subscription has been live at least once
	since    time.Time // when the subscription stopped being live; only valid if `live` is false
	unusedAt time.Time // when the last Subscriber left
	reason   string    // why the last attempt failed
	failure  failure   // what was last reported to the Subscribers since the subscription was interrupted
	refused  bool      // a node has refused the subscription, for example because a permission is missing

	uncounted int // its share of common.receivers

	// gap is true if the Subscribers may have missed messages, or may get some again. They must then get
	// another confirmation before the next message.
	gap bool
}

// A placement represents a subscription on one node. Keyspace notifications need one placement per master; all other
// subscriptions have exactly one.
type placement struct {
	sub    *subscription
	number int    // creation order; subscribe commands are sent in this order
	master string // address of the master that sends the keyspace notifications; "" for other topics
	slot   uint16 // slot of the shard channel; unused for other topics

	node      *node  // node to which the subscribe command was sent, or nil
	seq       uint64 // sequence number of the subscribe request
	confirmed bool
	parked    *node  // stalled node that still has the subscription, or nil; see stall.go
	waits     *node  // node whose connection must open before the subscribe command can be sent, or nil
	target    string // address from a MOVED reply
	redirects int    // MOVED replies since the last confirmation
	failures  int    // failed attempts since the last confirmation
	retryAt   time.Time
	alone     bool // subscribe to this topic in a command of its own, because the node refused a command that combined it with other topics
	queued    bool // the placement is in core.todo
	dropped   bool // the placement is not needed any more
}

func newCore(net network, opts Options, common *common) *core {
	return &core{
		net: net, opts: opts, common: common,
		topics: make(map[Topic]*subscription), nodes: make(map[string]*node), paused: make(map[*placement]struct{}),
		interrupted: make(map[*subscription]struct{}), unused: make(map[*subscription]struct{}),
	}
}

// subscribe adds topics to the subscriptions of s. For each topic, s receives a confirmation as soon as every node
// involved has confirmed the subscription.
func (c *core) subscribe(s *Subscriber, topics []Topic, now time.Time) {
	s.forgetRefusals()
	for _, t := range topics {
		if s.departing[t] > 0 {
			s.confirmDepartures(true) // the confirmations of one topic keep the order of the commands
		}
		sub := c.topics[t]
		if sub == nil {
			sub = &subscription{topic: t}
			c.topics[t] = sub
			c.addClassic(t)
			c.interrupt(sub, now)
			c.plan(sub)
		}
		if _, ok := s.topics[t]; !ok {
			s.topics[t] = false
			sub.users = append(sub.users, s)
			delete(c.unused, sub)
			c.recount(sub)
		}
		if sub.live {
			s.confirm(t)
		} else if sub.failure.cause != "" {
			s.report(sub)
		}
	}
	c.placeTopics(now)
}

// recount must be called when sub.users or sub.live has changed. A server counts all Subscribers of a subscription as one.
func (c *core) recount(sub *subscription) {
	uncounted := 0
	if sub.live {
		uncounted = max(0, len(sub.users)-1)
	}
	if uncounted != sub.uncounted {
		c.common.addUncounted(sub.topic, uncounted-sub.uncounted)
		sub.uncounted = uncounted
	}
}

// addClassic counts a new subscription if any node can serve it.
func (c *core) addClassic(t Topic) {
	if !t.anyNode() {
		return
	}
	if c.classic == 0 {
		c.homeSlot = hashtag.Slot(t.Name)
	}
	c.classic++
}

// drop marks p, a subscription on one node, as no longer needed. It unsubscribes from that node.
func (c *core) drop(p *placement) {
	p.dropped = true
	delete(c.paused, p)
	if p.waits != nil {
		delete(p.waits.waiting, p)
	}
	c.endParked(p)
	c.withdraw(p)
}

// plan creates the placements of a subscription. A placement is the subscription on one node. Keyspace notifications
// need a placement on every master. Other topics need only one placement.
//
// If the slot map is not loaded yet, the masters are unknown. Keyspace notifications then get one temporary placement
// without a node. When c.placeTopics finds that placement, it requests the slot map.
func (c *core) plan(sub *subscription) {
	shards := c.slots.Shards()
	if !sub.topic.wantsKeyEvents() || len(shards) == 0 {
		if len(sub.placements) == 0 {
			p := c.newPlacement(sub)
			if sub.topic.Kind == Shard {
				p.slot = hashtag.Slot(sub.topic.Name)
			}
			sub.placements = []*placement{p}
			c.check(p)
		}
		return
	}
	masters := make(map[string]bool)
	for _, shard := range shards {
		masters[shard.Master.Addr] = true
	}
	var placements []*placement
	for _, p := range sub.placements {
		if masters[p.master] {
			delete(masters, p.master)
			placements = append(placements, p)
		} else {
			sub.gap = sub.gap || p.confirmed // notifications that this former master has already sent may be lost
			c.drop(p)
		}
	}
	for addr := range masters {
		p := c.newPlacement(sub)
		p.master = addr
		placements = append(placements, p)
		c.check(p)
	}
	sub.placements = placements
}

func (c *core) newPlacement(sub *subscription) *placement {
	c.placements++
	return &placement{sub: sub, number: c.placements}
}

// setSlots is called for each new slot map.
func (c *core) setSlots(slots *slotmap.Map, now time.Time) {
	if c.slots == nil {
		for sub := range c.interrupted {
			sub.since = now // see maxAwait
		}
	}
	c.slots, c.members = slots, make(map[string]bool)
	for _, shard := range slots.Shards() {
		c.members[shard.Master.Addr] = true
		if len(slots.Shards()) == 1 && shard.Master.ID == "" {
			// These servers have no cluster mode, so no bus passes messages between them. A replica hears only its own
			// master, and a replaced master hears nothing until it has become a replica.
			break
		}
		for _, r := range shard.Replicas {
			c.members[r.Addr] = false
		}
	}
	for _, sub := range c.topics {
		switch p := sub.placements[0]; {
		case sub.topic.wantsKeyEvents():
			c.plan(sub)
			c.judge(sub, now)
		case sub.topic.anyNode():
			if p.parked != nil && !c.isMember(p.parked.addr) {
				c.endParked(p)
			}
			if p.node != nil && !c.isMember(p.node.addr) {
				c.check(p)
			}
		case !sub.refused && !p.isAt(slots.Master(p.slot)):
			// After a failover, move shard subscriptions to the new master. On the old master, which is now a replica,
			// they could miss messages: the new master forwards messages only to the replicas that it already knows.
			p.target = ""
			c.check(p)
		}
	}
	c.placeTopics(now)
}

// isMember reports whether the node at addr is in the slot map, and can have subscriptions.
func (c *core) isMember(addr string) bool {
	_, ok := c.members[addr]
	return ok
}

// isAt reports whether p is assigned to the node at addr. The connection to that node does not have to be open yet.
func (p *placement) isAt(addr string) bool {
	if p.waits != nil {
		return p.waits.addr == addr
	}
	return p.node != nil && p.node.addr == addr
}

// judge updates sub.live, which says whether the subscription is confirmed on all nodes where it is
// needed. Call it whenever the state of the subscription on one node (a placement) has changed.
func (c *core) judge(sub *subscription, now time.Time) {
	for _, p := range sub.placements {
		if !p.confirmed || p.node.silent {
			c.interrupt(sub, now)
			return
		}
	}
	if sub.live {
		sub.tellGap()
		return
	}
	if sub.begun {
		c.resubscribed++
	}
	sub.live, sub.begun, sub.refused, sub.gap, sub.failure, sub.reason = true, true, false, false, failure{}, ""
	delete(c.interrupted, sub)
	c.recount(sub)
	for _, s := range sub.users {
		s.confirm(sub.topic)
	}
}

// tellGap warns the Subscribers that messages may be missing, by sending the subscription's confirmation again. It
// does so only if sub.gap is set.
//
// It skips Subscribers that still wait for their first confirmation, because the first confirmation must mean that all
// nodes have the subscription.
func (sub *subscription) tellGap() {
	if !sub.gap {
		return
	}
	sub.gap = false
	for _, s := range sub.users {
		if s.topics[sub.topic] {
			s.confirm(sub.topic)
		}
	}
}

// interrupt marks sub as interrupted, which means that it is waiting for a confirmation from a node.
func (c *core) interrupt(sub *subscription, now time.Time) {
	if _, ok := c.interrupted[sub]; ok {
		return
	}
	sub.live, sub.since = false, now
	c.interrupted[sub] = struct{}{}
	c.recount(sub)
	c.callAt(now.Add(minRefreshEvery))
}

// check queues p, so that the next call to c.placeTopics verifies that p is on the right node.
func (c *core) check(p *placement) {
	delete(c.paused, p)
	if !p.queued && !p.dropped {
		p.queued = true
		c.todo = append(c.todo, p)
	}
}

// callAt makes sure that the method `tick` is called at the time t or earlier.
func (c *core) callAt(t time.Time) {
	if c.due.IsZero() || t.Before(c.due) {
		c.due = t
		c.net.schedule()
	}
}

// vary adds jitter to d: it multiplies d by a factor between 0.75 and 1.25.
//
// The random factor is chosen once per client. So different clients retry at different times, but the subscriptions of
// one client retry together and can share a command.
func (c *core) vary(d time.Duration) time.Duration {
	return time.Duration(c.common.variation * float64(d))
}
