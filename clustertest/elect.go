package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// defaultNodeTimeout is the default of cluster-node-timeout in Redis.
const defaultNodeTimeout = 15 * time.Second

func (cfg Config) checkElect() error {
	switch {
	case !cfg.Elect && (cfg.NodeTimeout != 0 || cfg.Spares != 0):
		return errors.New("clustertest: NodeTimeout and Spares need a cluster bus: set Elect")
	case cfg.NodeTimeout != 0 && cfg.NodeTimeout < time.Millisecond:
		return fmt.Errorf("clustertest: NodeTimeout is %v: it must be at least 1ms", cfg.NodeTimeout)
	case cfg.Spares < 0:
		return fmt.Errorf("clustertest: Spares is %d: it must not be negative", cfg.Spares)
	}
	return nil
}

// Spares returns the addresses of the spare nodes: see [Config.Spares]. You can pass them to any method that takes a
// node address. A spare stays in the list after it joins a cluster.
func (c *Cluster) Spares() []string { return addrsOf(c.members[len(c.founders()):c.cfg.servers()]) }

// founders returns the nodes that form the cluster at its start.
func (c *Cluster) founders() []*member { return c.members[:c.cfg.Masters*(1+c.cfg.Replicas)] }

func addrsOf(members []*member) []string {
	addrs := make([]string, len(members))
	for i, m := range members {
		addrs[i] = m.addr
	}
	return addrs
}

// join adds every node directly to the cluster view of every other node, as if they had all loaded a nodes.conf. It
// avoids CLUSTER MEET, which would take seconds.
func (c *Cluster) join() error {
	c.announceAll()
	for _, m := range c.founders() {
		m.node.Join()
	}
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	return c.WaitReady(ctx)
}

// addBus gives the node a cluster bus, by changing its configuration. Config.Elect needs the bus.
func (m *member) addBus(cfg *refnode.Config) {
	c := m.cluster
	cfg.OnTopologyChange, cfg.SendMessage = nil, nil
	cfg.Parameters = map[string]string{
		"cluster-node-timeout": strconv.FormatInt(c.cfg.NodeTimeout.Milliseconds(), 10),
		"masterauth":           c.cfg.Password,
	}
	cfg.Bus = &refnode.BusConfig{
		Network: busNetwork{m}, DialMaster: m.dialMaster,
		OnEvent: func(text string) { c.events.add("%s %s", m.addr, text) },
	}
	if m.busAddr != "" {
		cfg.Bus.Port = tcpAddr(m.busAddr).Port
	}
	intercept := cfg.Intercept
	cfg.Intercept = func(r refnode.Request) refnode.Action {
		if r.RemoteAddr == replicaAddr {
			return refnode.Action{}
		}
		return intercept(r)
	}
}

// replicaAddr is the source address of all replication connections. Cluster.Fault and Cluster.Commands must ignore
// these connections. They recognize them by the port 0, which no real client has.
const replicaAddr = "127.0.0.1:0"

func (m *member) dialMaster(ctx context.Context, addr string) (net.Conn, error) {
	to, err := m.cluster.member(addr)
	if err != nil {
		return memberNetwork{m}.Dial(ctx, addr)
	}
	return to.connect(ctx, replicaAddr, (*refnode.Node).ServeConn, m.cluster.link(m, to))
}

// A busNetwork carries the cluster bus connections of one node. Cluster.Cut and Cluster.Lag affect these connections.
type busNetwork struct{ from *member }

func (n busNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	return n.from.cluster.network.Listen(ctx, addr)
}

func (n busNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	from, c := n.from, n.from.cluster
	for _, to := range c.members {
		if to.busAddr == addr {
			return to.connect(ctx, from.busAddr, (*refnode.Node).ServeBusConn, c.link(from, to), &from.busLink, &to.busLink)
		}
	}
	return c.network.Dial(ctx, addr)
}

// connect returns a connection to m. Data flows only while all the given gates are open. Cluster.Cut and Cluster.Lag
// block a connection by shutting a gate.
func (m *member) connect(ctx context.Context, from string, serve func(*refnode.Node, net.Conn), gates ...*transport.Gate) (net.Conn, error) {
	for _, gate := range gates {
		if err := gate.Wait(ctx); err != nil {
			return nil, err
		}
	}
	node, err := m.running()
	if err != nil {
		return nil, err
	}
	client, server := transport.Pipe(tcpAddr(from), tcpAddr(m.addr))
	for _, gate := range gates {
		server = transport.Link{In: gate, Out: gate}.Wrap(server)
	}
	serve(node, server)
	return client, nil
}
