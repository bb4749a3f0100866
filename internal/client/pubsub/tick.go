package pubsub

import (
	"slices"
	"time"
)

const (
	// refreshEvery is how often the core has the slot map checked while there are subscriptions. Nothing else would tell
	// it that a node has left the cluster, or that there is a new master: the old connections keep working.
	refreshEvery = time.Second

	// While a subscription is interrupted, the core requests new slot maps. The interval starts at minRefreshEvery, and
	// grows to refreshEvery.
	minRefreshEvery = 250 * time.Millisecond

	// patience is how long a subscription may stay interrupted before its Subscribers receive an error.
	patience = 5 * time.Second
)

// tick does all work that is due at the time `now`. It sets core.due to the time of the next call.
func (c *core) tick(now time.Time) {
	c.due = time.Time{}
	for sub := range c.unused {
		if end := sub.unusedAt.Add(linger); now.Before(end) {
			c.callAt(end)
		} else {
			c.end(sub)
		}
	}
	for p := range c.paused {
		if now.Before(p.retryAt) {
			c.callAt(p.retryAt)
		} else {
			c.check(p)
		}
	}
	c.watchSubscriptions(now)
	for _, n := range c.nodes {
		c.watch(n, now)
	}
	c.placeTopics(now)
	for _, n := range c.nodes {
		c.tidy(n, now)
	}
}

// maxLateness is how late a tick may be. If it is later, this process could not look at its connections either.
const maxLateness = suspectAfter / 4

// restartWaits gives each node its full time again, to connect or to reply. A request gets it only once, so that a
// process that stays busy still notices a dead node.
func (c *core) restartWaits(now time.Time) {
	for _, n := range c.nodes {
		if n.state == connecting {
			n.since = now
		} else if len(n.requests) > 0 && !n.requests[0].restarted {
			n.requests[0].sent, n.requests[0].restarted = now, true
		}
	}
}

// watchSubscriptions keeps the slot map up to date. It also reports the subscriptions that have been interrupted for
// longer than the constant `patience`.
func (c *core) watchSubscriptions(now time.Time) {
	every, refused, stuck := refreshEvery, 0, false
	for sub := range c.interrupted {
		if sub.refused {
			refused++
			continue
		}
		took := now.Sub(sub.since)
		if took >= minRefreshEvery {
			every, stuck = min(every, max(minRefreshEvery, took/8)), true
		}
		if took >= patience && sub.failure.cause == "" && (took >= c.maxAwait() || !c.underway(sub, true, now)) {
			sub.giveReason()
		}
	}
	if refused == len(c.topics) {
		return // a new slot map mends no refusal, and a wrong password would fail once more for each map
	}
	if stuck && c.common.takeRefresh(now, every) {
		c.net.refresh()
	}
	replicas, next, due := c.common.takeCheck(now, c.usedReplicas())
	if due {
		c.net.checkSlots(replicas)
	}
	c.callAt(next)
	if refused < len(c.interrupted) {
		c.callAt(now.Add(minRefreshEvery))
	}
}

// usedReplicas returns the addresses of the replicas that have subscriptions.
func (c *core) usedReplicas() (addrs []string) {
	for addr, n := range c.nodes {
		if len(n.placements) > 0 && !c.members[addr] {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// watch checks that n still replies. It also reconnects a disconnected node if subscriptions are waiting for it.
func (c *core) watch(n *node, now time.Time) {
	switch {
	case n.state == disconnected && len(n.waiting) > 0:
		c.connect(n, now)
	case n.state == connecting:
		if late := n.since.Add(suspectAfter); now.Before(late) {
			c.callAt(late)
		} else if !now.Before(n.avoidUntil) {
			n.avoidUntil = now.Add(connectTimeout)
		}
	case n.state != connected:
	case len(n.requests) == 0:
		c.pingIfQuiet(n, now)
	default:
		c.watchStall(n, min(now.Sub(n.requests[0].sent), now.Sub(n.heard)), now)
	}
}

// pingIfQuiet sends a PING to n if it has been quiet for a while, unless another hub tests that node.
func (c *core) pingIfQuiet(n *node, now time.Time) {
	next, due := n.heard.Add(pingAfter), false
	if !now.Before(next) {
		next, due = c.common.takePing(n.addr, now)
	}
	if due || now.Sub(n.heard) >= maxQuiet {
		c.request(n, request{sent: now}, ping)
	} else {
		c.callAt(next)
	}
}

// keepIdle is how long a connection without subscriptions waits for the next one, which then needs no dial. Any longer, and the
// connection would need a PING.
const keepIdle = pingAfter

// tidy closes the connection to n if nothing needs it. It forgets n if n has also left the cluster.
func (c *core) tidy(n *node, now time.Time) {
	if len(n.placements)+len(n.waiting)+len(n.parked) > 0 {
		return
	}
	if !n.suspect && slices.ContainsFunc(n.requests, func(r request) bool { return len(r.departures) > 0 }) {
		return
	}
	if n.state == connecting && len(c.topics) > 0 {
		return // let the dial finish: if this node connects first, it may become the node for SUBSCRIBE and PSUBSCRIBE (c.defaultNode)
	}
	usable := n.state == connected && !n.suspect && c.isMember(n.addr)
	if end := n.used.Add(keepIdle); usable && now.Before(end) {
		c.callAt(end)
		return
	}
	if n.state != disconnected {
		c.net.disconnect(n)
		n.close()
	}
	if !c.isMember(n.addr) {
		delete(c.nodes, n.addr)
	}
}
