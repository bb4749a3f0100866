package clustertest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// A member is one node of the cluster. When the node is killed and restarted, the member stays
// the same, and the node keeps its address and its node ID.
type member struct {
	cluster    *Cluster
	addr       string
	busAddr    string         // only with Config.Elect
	busLink    transport.Gate // blocks the node's cluster bus traffic between Lag and CatchUp
	zone       string
	index      int             // position of this member in Cluster.members
	clientLink *transport.Gate // link between the node and all its clients
	faults     faults
	commands   commandLog
	pauseLock  chan struct{} // held while the method `pause` runs
	follows    promotion     // of a Sentinel: the last promotion that it has learned of; guarded by Cluster.sentinelLock

	mu         sync.Mutex
	instanceID string            // under which Sentinels list the node
	monitored  refnode.Monitored // of a Sentinel: what it was last told
	node       *refnode.Node     // nil while the node is down
	stopped    *refnode.Node     // has the data while the node is down
	savedView  *view.View        // the node's view of the cluster when it stopped
	resume     func()            // nil unless the node is paused
}

// start starts the node, which must be down. It gets the data of the closed node dataOf, unless that is nil.
func (m *member) start(ctx context.Context, dataOf *refnode.Node) error {
	cfg := refnode.Config{
		Standalone:       m.cluster.cfg.Standalone,
		HasSentinels:     m.cluster.cfg.Sentinels > 0,
		Addr:             m.addr,
		View:             m.savedView,
		DataOf:           dataOf,
		Skipped:          func() time.Duration { return time.Duration(m.cluster.skipped.Load()) },
		Password:         m.cluster.cfg.Password,
		Zone:             m.zone,
		Network:          memberNetwork{m},
		Intercept:        m.intercept,
		WrapConn:         m.wrapClient,
		Personality:      m.cluster.cfg.personality(m.index),
		OnTopologyChange: m.cluster.gossipLater,
		SendMessage:      m.sendMessage,
		ShardOf:          m.cluster.shardOf,
		OnShutdown:       m.shutDown,
	}
	if m.cluster.cfg.Elect {
		m.addBus(&cfg)
	}
	cfg.Parameters = m.cluster.cfg.parameters(cfg.Parameters)
	if m.isSentinel() {
		m.makeSentinel(&cfg)
	}
	node, err := refnode.Start(ctx, cfg)
	if err != nil {
		return fmt.Errorf("clustertest: %w", err)
	}
	if m.addr == "" {
		m.addr = node.Addr() // the node keeps this address when it is restarted
	}
	if m.cluster.cfg.Elect && m.busAddr == "" {
		m.busAddr = fmt.Sprintf("127.0.0.1:%d", node.BusPort())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.node, m.stopped, m.instanceID = node, nil, node.InstanceID()
	return nil
}

// shardOf returns a name for the shard in which the node at addr has started.
func (c *Cluster) shardOf(addr string) string {
	if m, err := c.member(addr); err == nil && m.isFounder() {
		addr = c.members[m.shard()].addr
	}
	return fmt.Sprint(c.cfg.Seed, addr)
}

func (m *member) isFounder() bool { return m.index < len(m.cluster.founders()) }

// shard returns the index of the master with which a founder has started.
func (m *member) shard() int { return m.index % m.cluster.cfg.Masters }

// stop stops the node and reports whether it was up. If another call of stop is in
// progress, this call waits for it.
func (m *member) stop() (wasUp bool, err error) {
	node, down := m.running()
	if down != nil {
		return false, nil
	}
	return m.stopNode(node)
}

// shutDown stops the node after a SHUTDOWN command. It does so in the background, to avoid a deadlock: shutDown runs
// on one of the node's goroutines, and stopping the node waits for all these goroutines to end.
func (m *member) shutDown(error) {
	if node, err := m.running(); err == nil {
		m.cluster.events.add("%s shuts down", m.addr)
		m.cluster.background.Go(func() {
			_, _ = m.stopNode(node)
			m.cluster.informSentinels()
		})
	}
}

func (m *member) stopNode(node *refnode.Node) (wasUp bool, err error) {
	err = node.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node != node {
		return false, err
	}
	m.node, m.resume, m.stopped, m.savedView = nil, nil, node, node.SavedView()
	return true, err
}

// pause pauses the node. It returns false if the node was already paused.
//
// It waits until the node has finished its current command, which can take long (DEBUG SLEEP). It does not hold m.mu
// during this wait, so that Kill is not blocked.
func (m *member) pause() (paused bool, err error) {
	m.pauseLock <- struct{}{}
	defer func() { <-m.pauseLock }()
	node, err := m.running()
	if err != nil || m.isPaused() {
		return false, err
	}
	resume, err := node.Pause()
	if err != nil {
		return false, fmt.Errorf("clustertest: pause %s: %w", m.addr, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node == node {
		m.resume = resume
	}
	return true, nil
}

func (m *member) isPaused() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.resume != nil
}

// running returns the node, or an error if the node is down.
func (m *member) running() (*refnode.Node, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node == nil {
		return nil, fmt.Errorf("clustertest: %s is down", m.addr)
	}
	return m.node, nil
}

func (m *member) announcement() (refnode.Announcement, error) {
	node, err := m.running()
	if err != nil {
		return refnode.Announcement{}, err
	}
	return node.Announcement()
}

// do runs a command directly on the node. It uses no connection, so Cut and Fault do not affect the command.
func (m *member) do(ctx context.Context, args ...any) (reply []byte, err error) {
	node, err := m.running()
	if err != nil {
		return nil, err
	}
	reply, err = node.Do(ctx, args...)
	if err == nil && reply[0] == '-' {
		err = fmt.Errorf("%s", reply[1:len(reply)-2])
	}
	if err != nil {
		return nil, fmt.Errorf("clustertest: %v at %s: %w", args[0], m.addr, err)
	}
	return reply, nil
}

// memberNetwork is the network that one node uses. A connection to another node goes over the link between these two
// nodes. So Cut can block the traffic between two nodes without affecting their clients.
type memberNetwork struct{ from *member }

func (n memberNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	return n.from.cluster.network.Listen(ctx, addr)
}

func (n memberNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c := n.from.cluster
	to, err := c.member(addr)
	if err != nil {
		return c.network.Dial(ctx, addr)
	}
	return to.connect(ctx, n.from.addr, (*refnode.Node).ServeConn, c.link(n.from, to))
}

func tcpAddr(addr string) *net.TCPAddr {
	a, _ := net.ResolveTCPAddr("tcp", addr) // addr comes from a listener, so it is valid
	return a
}
