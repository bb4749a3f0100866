//go:build integration

package difftest

import "bytes"

// subscription is a step in which a client subscribes to a sharded channel, receives a
// message, and unsubscribes.
type subscription struct {
	node    int
	hello   string
	channel string
	command command // sent while the client is subscribed
}

func (s subscription) run(d *comparer) error {
	subscriber, publisher := connID{s.node, secondConn}, connID{s.node, cleanConn}
	defer d.drop(subscriber)
	subscribe := newCommand(exact, "SSUBSCRIBE "+s.channel)
	if _, err := d.exchange(subscriber, newCommand(exact, s.hello), subscribe, s.command); err != nil {
		return err
	}
	replies, err := d.exchange(publisher, newCommand(exact, "SPUBLISH "+s.channel+" message"))
	if err != nil {
		return err
	}
	if bytes.Equal(replies[0], []byte(":1\r\n")) {
		if _, err := d.receive(subscriber, subscribe); err != nil {
			return err
		}
	}
	_, err = d.exchange(subscriber, newCommand(exact, "SUNSUBSCRIBE "+s.channel), newCommand(exact, "PING"))
	return err
}

func (g *generator) subscription(node int) step {
	key := g.key("k")
	return subscription{
		node:    node,
		hello:   g.oneOf([]string{"HELLO 2", "HELLO 3"}),
		channel: key,
		command: newCommand(exact, g.oneOf([]string{"PING", "PING x", "GET " + key, "ECHO x", "MULTI"})),
	}
}
