package refnode

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/refnode/bus"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// BusPortOffset is the default distance between the client port and the bus port.
const BusPortOffset = 10000

// BusConfig describes the cluster bus of a node. Its functions must not call methods of the node.
type BusConfig struct {
	// Port is the port of the bus. Defaults to the client port plus BusPortOffset.
	Port int

	// Network carries the bus. Defaults to Config.Network.
	Network transport.Network

	// DialMaster connects a replica to the client port of its master. Defaults to the Dial of Config.Network.
	DialMaster func(ctx context.Context, addr string) (net.Conn, error)

	// Save writes nodes.conf. It is optional. The node calls Save before it tells other nodes about a change.
	//
	// If Save fails, the node stops and calls Config.OnShutdown. So if you set Save, you must set OnShutdown too.
	Save func(text string) error

	// OnEvent, if not nil, receives a log message for each decision that the node makes. Put the name of the node in
	// front of the message to get a full sentence.
	OnEvent func(text string)
}

func (b BusConfig) withDefaults(network transport.Network) *BusConfig {
	if b.Network == nil {
		b.Network = network
	}
	if b.DialMaster == nil {
		b.DialMaster = network.Dial
	}
	return &b
}

// listen opens the client port, and the bus port if the node has a bus. If the configured client port is 0,
// listen looks for a free port whose default bus port is also free.
func (cfg *Config) listen(ctx context.Context) (clients, peers net.Listener, err error) {
	const attempts = 200
	host, port := splitAddr(cfg.Addr)
	for range attempts {
		if clients, err = cfg.Network.Listen(ctx, cfg.Addr); err != nil || cfg.Bus == nil {
			return clients, nil, err
		}
		busPort := cmp.Or(cfg.Bus.Port, portOf(clients)+BusPortOffset)
		if peers, err = cfg.Bus.Network.Listen(ctx, net.JoinHostPort(host, strconv.Itoa(busPort))); err == nil {
			return clients, peers, nil
		}
		_ = clients.Close()
		if port != "0" {
			return nil, nil, fmt.Errorf("open port %d for the cluster bus: %w", busPort, err)
		}
	}
	// No suitable pair of ports was found, so use any two free ports.
	//
	// This can happen if the operating system assigns ports in ascending order. Every attempt may then get a client
	// port above 55535. The bus port, which is BusPortOffset higher, would exceed 65535.
	if peers, err = cfg.Bus.Network.Listen(ctx, cfg.Addr); err != nil {
		return nil, nil, err
	}
	if clients, err = cfg.Network.Listen(ctx, cfg.Addr); err != nil {
		_ = peers.Close()
	}
	return clients, peers, err
}

func portOf(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }

// setParameters applies Config.Parameters.
func (n *Node) setParameters() error {
	for name, value := range n.cfg.Parameters {
		p := parameterNamed[name]
		switch {
		case p == nil:
			return fmt.Errorf("parameter %s is unknown", name)
		case value == p.value(n):
			continue
		case name == "databases" && n.cfg.Standalone: // can be set only at the start
			p = &parameter{name: name, validate: integer(1, math.MaxInt32)}
		case p.validate == nil:
			return fmt.Errorf("parameter %s: this node supports only '%s'", name, p.value(n))
		}
		value, problem := p.check(n, value)
		if problem != "" {
			return fmt.Errorf("parameter %s: %s", name, problem)
		}
		p.set(n, value)
	}
	return nil
}

// BusPort returns the port of the cluster bus. The node must have a bus.
func (n *Node) BusPort() int { return portOf(n.bus.listener) }

// ServeBusConn is like [Node.ServeConn], for the bus port. The node must have a bus.
func (n *Node) ServeBusConn(conn net.Conn) { n.bus.driver.Serve(conn) }

// Join skips the usual startup delay: the node immediately starts to serve clients and to dial the other nodes.
//
// Before calling Join, add all nodes of the cluster to the node's view. The node must have a bus.
func (n *Node) Join() {
	n.stepBus(func(m *bus.Machine) {
		m.SkipDelays()
		m.Tick()
	})
}

// Failover is like CLUSTER FAILOVER. In addition to the modes of that command, it accepts [view.Handover]. The node
// must have a bus.
func (n *Node) Failover(ctx context.Context, mode view.FailoverMode) error {
	if !n.acquireUnlessPaused(ctx.Done()) {
		return ErrUnavailable
	}
	defer n.release()
	defer n.viewChanged()
	return n.machine().Failover(mode)
}

// Inspect calls f with the node's view, while holding the node's lock. The argument `linked` is true if the node is
// receiving writes from a master.
//
// Unlike [Node.View], Inspect returns ErrUnavailable if the node is paused or ctx ends.
func (n *Node) Inspect(ctx context.Context, f func(v *view.View, linked bool)) error {
	if !n.acquireUnlessPaused(ctx.Done()) {
		return ErrUnavailable
	}
	defer n.release()
	n.view.Myself().Offset = n.offset
	f(n.view, n.isLinked())
	return nil
}
