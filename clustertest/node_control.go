package clustertest

import (
	"context"
	"fmt"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode"
)

// Kill stops the node at addr as a crash would: its connections break, new connections are
// refused, and its data is lost, except for [Cluster.RestartWithData]. It does nothing if the node is already down.
//
// With [Config.Elect], a replica takes over after the node timeout. Otherwise call Promote.
func (c *Cluster) Kill(addr string) error {
	m, err := c.member(addr)
	if err != nil {
		return err
	}
	wasUp, err := m.stop()
	if wasUp {
		c.informSentinels()
		c.events.add("%s was killed", addr)
	}
	return err
}

// Restart starts the node at addr again, with the same address and node ID, but without data. If the node is up,
// Restart kills it first. A restarted replica copies the data from its master again.
//
// If a master was replaced while it was down, it becomes a replica of the new master. With [Config.Elect] this happens
// in the background: use [Cluster.WaitReady] to wait for it.
func (c *Cluster) Restart(ctx context.Context, addr string) error { return c.restart(ctx, addr, false) }

// RestartWithData is like Restart, for a server that has saved every write. The node keeps its keys, their times of expiry
// and its functions. As in Redis, it forgets its scripts.
func (c *Cluster) RestartWithData(ctx context.Context, addr string) error {
	return c.restart(ctx, addr, true)
}

func (c *Cluster) restart(ctx context.Context, addr string, keepData bool) error {
	m, done, err := c.lockTopologyFor(ctx, addr)
	if err != nil {
		return err
	}
	defer done()
	if c.isClosed() {
		return fmt.Errorf("clustertest: restart %s: the cluster is closed", addr)
	}
	if _, err := m.stop(); err != nil {
		return err
	}
	if !c.cfg.Elect && !m.isSentinel() {
		c.updateSavedView(m)
	}
	var dataOf *refnode.Node
	if keepData {
		dataOf = m.stopped
	}
	if err := m.start(ctx, dataOf); err != nil {
		return err
	}
	c.gossip()
	c.events.add("%s was started again", addr)
	return nil
}

// Pause stops the node at addr as SIGSTOP would: its connections stay open, and the node
// accepts new connections, but it sends no replies until Resume is called. It does nothing if
// the node is already paused.
func (c *Cluster) Pause(addr string) error {
	m, err := c.member(addr)
	if err != nil {
		return err
	}
	paused, err := m.pause()
	if paused {
		c.informSentinels()
		c.events.add("%s was paused", addr)
	}
	return err
}

// Resume lets a paused node continue. It does nothing if the node is not paused.
func (c *Cluster) Resume(addr string) error {
	m, err := c.member(addr)
	if err != nil {
		return err
	}
	m.mu.Lock()
	resume := m.resume
	m.resume = nil
	m.mu.Unlock()
	if resume == nil {
		return nil
	}
	resume()
	c.gossip()
	c.events.add("%s was resumed", addr)
	return nil
}

// Latency simulates a round-trip time of d by delaying the replies of the node at addr. The delay applies to
// requests that arrive after this call. A pipeline is delayed once, not once per request. To end the delay, pass 0.
//
// With [Config.InMemory], the reply to CLIENT MAINT_NOTIFICATIONS is not delayed, because go-redis would stop virtual time.
func (c *Cluster) Latency(addr string, d time.Duration) error {
	_, node, err := c.running(addr)
	if err != nil {
		return err
	}
	node.SetLatency(d)
	c.events.add("%s has a latency of %v", addr, d)
	return nil
}

// Lag freezes the slot map of the node at addr until CatchUp is called. The node neither receives nor announces
// changes. Its data and client connections are not affected.
//
// With [Config.Elect], Lag disconnects the node from the cluster bus. The other nodes therefore regard it as failed
// after the node timeout. A Sentinel that lags keeps naming its master after Promote.
func (c *Cluster) Lag(addr string) error { return c.setLag(addr, true) }

// CatchUp ends the effect of Lag. The node receives all changes that it has missed.
func (c *Cluster) CatchUp(addr string) error { return c.setLag(addr, false) }

func (c *Cluster) setLag(addr string, lags bool) error {
	m, err := c.member(addr)
	if err != nil {
		return err
	}
	if lags {
		m.busLink.Shut()
	} else {
		m.busLink.Open()
	}
	c.events.add("%s %s", addr, map[bool]string{true: "lags", false: "catches up"}[lags])
	c.gossip()
	return nil
}
