package clustertest

import (
	"fmt"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// Clients is a special address for Cut and Heal. It stands for all clients.
const Clients = "clients"

// Cut interrupts the link between two nodes, or between Clients and one node. Connections stay
// open, as when a network cable is unplugged: data that is sent over the link arrives after
// Heal.
//
// Between two nodes, Cut stops replication, MIGRATE and the exchange of slot map changes.
// Between Clients and a node, Cut stops requests and replies: clients can still connect to the
// node, but receive nothing.
//
// Pub/sub messages between two nodes are lost while their link is cut, and also while the receiver is paused or down.
// Keyspace events always stay on their node, as in Redis.
func (c *Cluster) Cut(a, b string) error { return c.setLink(a, b, true) }

// Heal restores a link that was cut.
func (c *Cluster) Heal(a, b string) error { return c.setLink(a, b, false) }

func (c *Cluster) setLink(a, b string, cut bool) error {
	if a == Clients {
		a, b = b, a
	}
	from, err := c.member(a)
	if err != nil {
		return err
	}
	gate := from.clientLink
	if b != Clients {
		to, err := c.member(b)
		if err != nil {
			return err
		}
		if from == to {
			return fmt.Errorf("clustertest: %s has no link to itself", a)
		}
		gate = c.link(from, to)
	}
	if cut {
		gate.Shut()
		c.informSentinels()
		c.events.add("the link between %s and %s was cut", a, b)
		return nil
	}
	gate.Open()
	c.events.add("the link between %s and %s was mended", a, b)
	c.gossip()
	return nil
}

// link returns the gate that Cut shuts to block the traffic between two nodes. The same gate is used for both
// directions.
func (c *Cluster) link(a, b *member) *transport.Gate {
	if a.addr > b.addr {
		a, b = b, a
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	gate, ok := c.nodeLinks[[2]*member{a, b}]
	if !ok {
		gate = transport.NewGate()
		c.nodeLinks[[2]*member{a, b}] = gate
	}
	return gate
}
