package pubsub

import (
	"errors"
	"time"
)

// A node that does not reply may only be slow. It then still has the messages of that time, and sends them when it
// continues. So the core keeps the connection, and reacts in steps:
//
//   - After suspectAfter, the node is suspect. Its channels and patterns are subscribed at another node too, and their
//     messages come from there. Their subscriptions at the suspect node are parked. Shard channels and keyspace
//     notifications stay, because no other node can serve them.
//   - After Options.ReadTimeout, the node is silent, and the subscriptions that stayed count as interrupted. The core
//     probes the node with new connections. If one of them works, it is the old connection that is dead.
//   - When the node sends anything, the parked subscriptions return to it. It may repeat messages that came from the
//     other node, so the Subscribers get another confirmation first.
//
// At any time, a subscription takes its messages from one node only.

var errSilent = errors.New("no reply to PING")

// watchStall takes the next step for a node that has owed a reply for the time `stall`.
func (c *core) watchStall(n *node, stall time.Duration, now time.Time) {
	if stall < suspectAfter {
		c.callAt(now.Add(suspectAfter - stall))
		return
	}
	if !n.suspect {
		n.suspect = true
		n.releaseDepartures()
		for _, p := range n.placements {
			if p.sub.topic.anyNode() {
				c.check(p)
			}
		}
		c.net.refresh()
	}
	if stall < c.opts.ReadTimeout {
		c.callAt(now.Add(c.opts.ReadTimeout - stall))
		return
	}
	if !n.silent {
		n.silent = true
		for _, p := range n.placements {
			c.judge(p.sub, now)
		}
	}
	switch next := n.probed.Add(maxPause); {
	case n.probing:
	case now.Before(next): // also after a probe that worked: the node may have just continued, and its reply is on the way
		c.callAt(next)
	case n.reachable:
		c.net.disconnect(n)
		c.lose(n, errSilent, now)
	default:
		n.probing = true
		c.net.probe(n)
	}
}

// probed receives the result of network.probe.
func (c *core) probed(n *node, session uint64, err error, now time.Time) {
	if n.session != session || n.state != connected {
		return
	}
	n.probing, n.probed = false, now
	n.reachable = n.silent && (err == nil || c.opts.Refused(err) != "")
	c.callAt(now.Add(maxPause))
}

// heard is called when data arrives from n, even if it is only part of a frame. It must be called before
// core.received gets the frames.
func (c *core) heard(n *node, session uint64, now time.Time) {
	if n.session != session || n.state != connected {
		return
	}
	n.heard = now
	if !n.suspect {
		return
	}
	wasSilent := n.silent
	n.suspect, n.silent, n.reachable = false, false, false
	if wasSilent {
		for _, p := range n.placements {
			p.sub.gap = true
			c.judge(p.sub, now)
		}
	}
	for _, p := range n.parked {
		c.check(p)
	}
	c.callAt(now.Add(pingAfter))
	c.placeTopics(now)
}

// vacate takes p from its node, because p moves to another one. If the node may still have messages for p, the
// subscription there is parked. Otherwise it ends.
//
// If a second node stalls too, p stays parked at the first, which has the messages of both stalls.
func (c *core) vacate(p *placement) {
	n := p.node
	if !p.confirmed || !n.suspect || p.parked != nil || !p.sub.topic.anyNode() || !c.isMember(n.addr) {
		c.withdraw(p)
		return
	}
	delete(n.placements, p.sub.topic)
	n.parked[p.sub.topic] = p
	p.node, p.confirmed, p.parked = nil, false, n
}

// unpark returns p to the node at which it is parked. The caller must then call c.judge.
func (c *core) unpark(p *placement) {
	c.withdraw(p)
	n := p.parked
	delete(n.parked, p.sub.topic)
	n.placements[p.sub.topic] = p
	p.node, p.confirmed, p.parked = n, true, nil
	p.sub.gap = true
}

// endParked ends the parked subscription of p, if there is one.
func (c *core) endParked(p *placement) {
	if n := p.parked; n != nil {
		p.parked = nil
		delete(n.parked, p.sub.topic)
		c.withdrawn.add(commandKey{node: n, kind: p.sub.topic.Kind}, p)
	}
}
