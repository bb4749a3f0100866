//go:build integration

package difftest

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// side is one of the two deployments that are compared. Some values always differ between the
// sides, so commands and normalized replies contain placeholders instead. For example, the
// first node has the ID <id1>, the host <host1> and the port <port1>.
type side struct {
	addrs []string
	ids   [nodes]string
	ports map[string]string // maps each port to its placeholder

	requests, replies *strings.Replacer // `requests` replaces placeholders with this side's values; `replies` does the reverse

	// epochs has the epoch of each node at the start of the run. These values can differ between the sides, because a
	// cluster keeps its epochs from earlier runs.
	epochs [nodes]int64

	conns map[connID]*conn
}

func newSide(d deployment) (*side, error) {
	s := &side{addrs: d.Addrs(), ports: map[string]string{}, conns: map[connID]*conn{}}
	if len(s.addrs) != nodes {
		return nil, fmt.Errorf("%d addresses, not %d", len(s.addrs), nodes)
	}
	if err := s.learn(); err != nil {
		s.close()
		return nil, err
	}
	s.makeNames()
	return s, nil
}

// learn asks the nodes for their IDs.
func (s *side) learn() error {
	for i, addr := range s.addrs {
		raw, err := s.do(i, "CLUSTER", "MYID")
		if err != nil {
			return err
		}
		s.ids[i] = parse(raw).text
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return err
		}
	}
	return nil
}

// makeNames builds the replacers for placeholders such as <id1>. In requests, placeholders are replaced with this
// side's node IDs, hosts and ports. In replies, node IDs and addresses are replaced with placeholders.
func (s *side) makeNames() {
	var requests, replies []string
	for i, addr := range s.addrs {
		host, port, _ := net.SplitHostPort(addr) // the method `learn` has already checked this address
		s.ports[port] = portName(i)
		requests = append(requests, idName(i), s.ids[i], hostName(i), host, portName(i), port)
		replies = append(replies, s.ids[i], idName(i), addr, "<addr"+strconv.Itoa(i+1)+">")
	}
	s.requests = strings.NewReplacer(requests...)
	s.replies = strings.NewReplacer(replies...)
}

func idName(node int) string   { return "<id" + strconv.Itoa(node+1) + ">" }
func hostName(node int) string { return "<host" + strconv.Itoa(node+1) + ">" }
func portName(node int) string { return "<port" + strconv.Itoa(node+1) + ">" }

// host returns the host of the nodes. All nodes have the same host.
func (s *side) host() string {
	host, _, _ := net.SplitHostPort(s.addrs[0]) // ignore the error: the method `learn` has already checked this address
	return host
}

// do sends a command to the node over cleanConn and returns the reply.
func (s *side) do(node int, args ...string) ([]byte, error) {
	c, err := s.conn(connID{node, cleanConn})
	if err != nil {
		return nil, err
	}
	if err := c.send(appendCommand(nil, command{args: args})); err != nil {
		return nil, err
	}
	return c.receive()
}

// conn returns the connection with the given ID. If there is no such connection, it opens one.
func (s *side) conn(p connID) (*conn, error) {
	if c := s.conns[p]; c != nil {
		return c, nil
	}
	c, err := dial(s.addrs[p.node])
	if err == nil {
		s.conns[p] = c
	}
	return c, err
}

// drop closes the connection. The next call of the method `conn` opens a new one.
func (s *side) drop(p connID) {
	if c := s.conns[p]; c != nil {
		c.Close()
		delete(s.conns, p)
	}
}

func (s *side) close() {
	for p := range s.conns {
		s.drop(p)
	}
}
