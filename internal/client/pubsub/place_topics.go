package pubsub

import (
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// maxTopics is the maximum number of topics in one command, so that no command blocks a node for long.
const maxTopics = 500

// A request is a subscribe or unsubscribe command, followed by a PING. The reply to the PING marks the end of the
// command's replies.
type request struct {
	seq        uint64
	word       string       // name of the command, such as "subscribe"; "" if the request is only a PING or an AUTH
	user       string       // the ACL user, if the request is an AUTH
	placements []*placement // the subscriptions that the command starts; nil unless it is a subscribe command
	departures []*departure // unsubscribe commands of Subscribers that wait for the reply
	sent       time.Time
	restarted  bool // see restartWaits

	replied bool // the node has confirmed at least one topic of the command
	failed  bool // the node has replied to the command with an error
}

// A commandKey decides which topics can share a command: they must have equal commandKeys. Shard channels can share a
// command only if they are in the same slot.
type commandKey struct {
	node  *node
	begin bool
	kind  Kind
	slot  uint16
	alone *placement
}

// A commandList groups topics into the commands that will be sent next.
type commandList struct {
	keys       []commandKey // in the order in which the commands are sent
	placements map[commandKey][]*placement
}

func (b *commandList) add(key commandKey, p *placement) {
	if b.placements == nil {
		b.placements = make(map[commandKey][]*placement)
	}
	if _, ok := b.placements[key]; !ok {
		b.keys = append(b.keys, key)
	}
	b.placements[key] = append(b.placements[key], p)
}

// placeTopics moves each placement in c.todo to the right node. (A placement is a subscription on one node.) If the new
// node is not connected yet, the move waits until it is.
//
// A move stops taking messages from the old node before it subscribes on the new node. Otherwise both nodes could
// deliver the same message.
func (c *core) placeTopics(now time.Time) {
	c.chooseDefaultNode(now)
	// Sort the placements, because Subscribers expect confirmations in the order in which they subscribed. c.todo is
	// often in random order, because it was filled by iterating over a map.
	slices.SortFunc(c.todo, func(a, b *placement) int { return a.number - b.number })
	var list commandList
	for _, p := range c.todo {
		p.queued = false
		if p.dropped {
			continue
		}
		if p.waits != nil {
			delete(p.waits.waiting, p)
			p.waits = nil
		}
		addr := c.place(p)
		if addr == "" {
			c.explain(p.sub)
			c.pause(p, now)
			c.net.refresh()
			continue
		}
		switch n := c.node(addr); {
		case n == p.node:
		case n == p.parked:
			c.unpark(p)
			c.judge(p.sub, now)
		case n.state == connected:
			c.vacate(p)
			c.judge(p.sub, now)
			key := commandKey{node: n, begin: true, kind: p.sub.topic.Kind, slot: p.slot}
			if p.alone {
				key.alone = p
			}
			list.add(key, p)
		default:
			p.waits = n
			n.waiting[p] = struct{}{}
			c.connect(n, now)
		}
	}
	clear(c.todo)
	c.todo = c.todo[:0]
	c.send(&list, now)
}

// place returns the address of the node to which the subscribe command for p should go. It returns "" if that node is
// unknown.
func (c *core) place(p *placement) string {
	switch {
	case p.master != "":
		return p.master
	case p.sub.topic.Kind != Shard:
		for _, n := range [...]*node{p.parked, p.node} { // a move can lose messages, so stay at a node that works
			if n != nil && !n.suspect && c.isMember(n.addr) {
				return n.addr
			}
		}
		return c.defaultNode
	case p.target != "":
		return p.target
	default:
		return c.slots.Master(p.slot)
	}
}

// explain stores in sub.reason why no node is known for the subscription.
func (c *core) explain(sub *subscription) {
	sub.reason = "no node is known to serve it"
	if err, permanent := c.opts.LoadError(); err != nil {
		sub.reason = err.Error()
		if permanent && c.slots == nil {
			sub.refuse("ERR "+sub.reason, "")
		}
	}
}

// withdraw unsubscribes p from its node. The caller must then call c.judge to update the state of the subscription.
func (c *core) withdraw(p *placement) {
	n := p.node
	if n == nil {
		return
	}
	p.node, p.confirmed = nil, false
	delete(n.placements, p.sub.topic)
	if n.state == connected {
		c.withdrawn.add(commandKey{node: n, kind: p.sub.topic.Kind, slot: p.slot}, p)
	}
}

// send first sends the pending unsubscribe commands, and then the commands in the given list.
func (c *core) send(list *commandList, now time.Time) {
	for _, list := range []*commandList{&c.withdrawn, list} {
		for _, key := range list.keys {
			if key.node.state != connected {
				continue
			}
			for placements := range slices.Chunk(list.placements[key], maxTopics) {
				c.sendCommand(key, placements, now)
			}
		}
	}
	c.withdrawn = commandList{}
}

func (c *core) sendCommand(key commandKey, placements []*placement, now time.Time) {
	n := key.node
	n.used = now
	c.seq++
	r := request{seq: c.seq, word: kinds[key.kind].unsubscribe, sent: now}
	if key.begin {
		r.word, r.placements = kinds[key.kind].subscribe, placements
	}
	command := resp.AppendArray(nil, 1+len(placements))
	command = resp.AppendBulk(command, r.word)
	for _, p := range placements {
		command = resp.AppendBulk(command, p.sub.topic.Name)
		if key.begin {
			p.node, p.seq = n, r.seq
			n.placements[p.sub.topic] = p
		}
	}
	c.request(n, r, append(command, ping...))
}

// request sends a command to the node n. The bytes in `command` must end with a PING, or be an AUTH.
func (c *core) request(n *node, r request, command []byte) {
	n.requests = append(n.requests, r)
	c.net.send(n, command)
	c.callAt(r.sent.Add(suspectAfter))
}

// pause delays the next attempt to subscribe p. Each pause is longer than the previous one, up to a maximum.
func (c *core) pause(p *placement, now time.Time) {
	most := maxPause
	if p.sub.refused {
		most = maxRefusedPause
	}
	d := min(minPause<<min(p.failures, 16), most)
	p.failures++
	p.target = ""
	// Round the time up, so that subscriptions that failed together are retried together and can share commands.
	p.retryAt = now.Add(c.vary(d)).Truncate(minPause).Add(minPause)
	c.paused[p] = struct{}{}
	c.callAt(p.retryAt)
}

var ping = []byte("*1\r\n$4\r\nPING\r\n")
