package pubsub

import (
	"fmt"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/resp"
)

// maxRedirects is the number of MOVED replies in a row that a subscription follows without a pause.
const maxRedirects = 5

// received processes a frame from n. It ignores the frame if the session number belongs to an earlier connection.
//
// The caller must call c.settle afterwards, preferably once for a whole batch of frames. c.settle can then combine
// several subscriptions in one command.
//
// received uses the channel and the kind in a reply to find the subscription. It cannot rely on the order of replies,
// because a node may send an unrequested "sunsubscribe" at any time, which looks just like a reply.
func (c *core) received(n *node, session uint64, f frame, now time.Time) {
	if n.session != session || n.state != connected {
		return
	}
	n.heard, n.suspect = now, false
	if f[0] == byte(resp.Error) {
		c.failed(n, string(f[1:len(f)-2]), now)
		return
	}
	got, ok := parsePush(f)
	if !ok || got.word == "pong" {
		c.answered(n, now) // a reply that is not a push is "+PONG", which a connection without subscriptions gets for PING
		return
	}
	if len(n.requests) > 0 && n.requests[0].word == got.word {
		n.requests[0].replied = true
	}
	switch got.word {
	case "message":
		c.deliver(n, Topic{Channel, got.name}, got.name, f)
	case "smessage":
		c.deliver(n, Topic{Shard, got.name}, got.name, f)
	case "pmessage":
		c.deliver(n, Topic{Pattern, got.name}, got.channel, f)
	case "subscribe":
		c.confirmed(n, Topic{Channel, got.name}, now)
	case "psubscribe":
		c.confirmed(n, Topic{Pattern, got.name}, now)
	case "ssubscribe":
		c.confirmed(n, Topic{Shard, got.name}, now)
	case "sunsubscribe":
		c.ended(n, Topic{Shard, got.name}, now)
	}
}

// heard records the time at which data last arrived from n, even if the data is only part of a frame.
func (c *core) heard(n *node, session uint64, now time.Time) {
	if n.session == session {
		n.heard = now
	}
}

// deliver passes a message to all Subscribers of the topic.
func (c *core) deliver(n *node, t Topic, channel string, f frame) {
	p := n.placements[t]
	if p == nil || !p.confirmed {
		return // the subscription has moved to another node
	}
	if p.master != "" && p != p.sub.placements[0] && !isKeyEvent(channel) {
		return // this topic is subscribed on every master, so each master sends a copy of a published message; deliver only the first master's copy
	}
	p.sub.tellGap() // a master may be back while another one is still unavailable
	for _, s := range p.sub.users {
		if !p.sub.live && !s.topics[p.sub.topic] && p.sub.told == "" {
			// Drop the message, because this Subscriber has not received its confirmation yet: some masters have not
			// confirmed the subscription. Messages start after the confirmation, or after an error that explains why
			// it is missing.
			continue
		}
		s.message(p.sub.topic, s.count(p.sub.topic.Kind), f)
	}
}

// The method `confirmed` is called when the node n confirms the subscription to t.
func (c *core) confirmed(n *node, t Topic, now time.Time) {
	p := n.placements[t]
	if p == nil || len(n.requests) == 0 || p.seq != n.requests[0].seq {
		return // stale confirmation: the topic was unsubscribed, and perhaps resubscribed, in the meantime
	}
	p.confirmed, p.alone, p.redirects, p.failures = true, false, 0, 0
	p.sub.gap = true
	c.judge(p.sub, now)
}

// ended handles a "sunsubscribe" message from n for the shard channel t. There are two cases:
//   - The message is the reply to our SUNSUBSCRIBE. The core has already removed the placement from n, so there is
//     nothing to do.
//   - The node has ended the subscription on its own, after losing the slot or after a failover. The placement is
//     still marked as confirmed, and the core subscribes again.
func (c *core) ended(n *node, t Topic, now time.Time) {
	p := n.placements[t]
	if p == nil || !p.confirmed {
		return
	}
	delete(n.placements, t)
	p.node, p.confirmed, p.target = nil, false, ""
	c.judge(p.sub, now)
	c.check(p)
	c.net.refresh()
}

// failed handles an error reply from n. The error belongs to the oldest request.
//
// Each request consists of a command and a PING, so failed must first decide which of the two has failed. An error for
// the PING ends the request, just as a PONG would. PING can fail because the node is loading, because it cannot save,
// or because the user lacks permission.
func (c *core) failed(n *node, text string, now time.Time) {
	if len(n.requests) == 0 {
		return
	}
	r, reply := &n.requests[0], c.opts.Parse(text, n.addr)
	pinged := r.word == "" || r.replied
	if r.word == kinds[Shard].unsubscribe {
		// If a "sunsubscribe" has already arrived, it was normally the reply to SUNSUBSCRIBE. So the error belongs to
		// the PING.
		//
		// MOVED and CLUSTERDOWN are exceptions, because PING never gets these errors. They are the real reply to
		// SUNSUBSCRIBE. The earlier "sunsubscribe" was not a reply: the node sent it on its own when it lost the slot.
		pinged = r.replied && !reply.Moved && !strings.HasPrefix(text, "CLUSTERDOWN")
	}
	if pinged || r.failed {
		c.answered(n, now)
		return
	}
	r.failed = true
	c.rejected(n, text, reply, now)
}

// rejected is called when the node n replies with an error to the command of its oldest request.
func (c *core) rejected(n *node, text string, reply Reply, now time.Time) {
	temporary := reply.Temporary || reply.Moved
	if reply.Moved {
		c.net.storeMoved(reply.Slot, reply.Addr, c.slots)
	}
	request := n.requests[0]
	for _, p := range request.placements {
		if p.node != n || p.seq != request.seq || p.confirmed {
			continue
		}
		delete(n.placements, p.sub.topic)
		p.node = nil
		p.sub.reason = n.addr + ": " + text
		switch {
		case reply.Moved && reply.Addr != "" && p.redirects < maxRedirects:
			p.redirects++
			p.target = reply.Addr
			c.check(p)
		case !temporary && len(request.placements) > 1:
			p.alone = true // one of the topics caused the error; retry each topic in a separate command
			c.check(p)
		case !temporary:
			c.refuse(p.sub, text, refuser(n, p.sub.topic, reply))
			c.pause(p, now)
		default:
			p.redirects = 0
			c.pause(p, now)
		}
	}
	if temporary {
		c.net.refresh()
	}
}

// answered is called when the node n has replied to a PING. This reply ends the oldest request.
func (c *core) answered(n *node, now time.Time) {
	if len(n.requests) == 0 {
		return
	}
	request := n.requests[0]
	n.requests = n.requests[1:]
	for _, p := range request.placements {
		if p.node == n && p.seq == request.seq && !p.confirmed {
			delete(n.placements, p.sub.topic)
			p.node = nil
			p.sub.reason = n.addr + ": no confirmation"
			c.pause(p, now)
		}
	}
}

// refuser returns the details that are appended to a permission error: the command, the node and the ACL user. The
// server's own message omits some of these details. For other errors, refuser returns "".
func refuser(n *node, t Topic, reply Reply) string {
	if !reply.Denied {
		return ""
	}
	return fmt.Sprintf(", %s at %s, user %q", kinds[t.Kind].subscribe, n.addr, n.user)
}

// refuse tells the Subscribers that a node has refused their subscription, unless they already got this error. `by`
// names the command, the node and the ACL user: see the function `refuser`.
//
// The core keeps trying to subscribe, because the node's configuration may change.
func (c *core) refuse(sub *subscription, text, by string) {
	if !sub.live {
		sub.refused = true
		c.tell(sub, text, by)
	}
}

// tell sends an error to the Subscribers of sub. The argument `by` holds details such as the node: see the function
// `refuser`.
//
// tell does nothing if the previous error had the same text, even if the details differ. So if two nodes refuse for
// the same reason, the Subscribers get only one error.
func (c *core) tell(sub *subscription, text, by string) {
	if sub.live || sub.told == text {
		return
	}
	sub.told, sub.toldBy = text, by
	f := refusal(sub)
	for _, s := range sub.users {
		s.reply(f)
	}
}

// refusal returns a frame with the last error that the Subscribers of sub have received.
func refusal(sub *subscription) frame {
	return errorFrame("%s (%s%s)", sub.told, sub.topic, sub.toldBy)
}
