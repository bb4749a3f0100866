package clustertest

import "github.com/slotmesh/slotmesh/internal/refnode"

// masterName is the name of the master in the example configuration of Redis.
const masterName = "mymaster"

// Sentinels returns the addresses of the Sentinels: see [Config.Sentinels]. You can pass them to methods such as Kill,
// Pause, Cut and Do.
func (c *Cluster) Sentinels() []string { return addrsOf(c.sentinels()) }

func (c *Cluster) sentinels() []*member { return c.members[c.cfg.servers():] }

func (m *member) isSentinel() bool { return m.index >= m.cluster.cfg.servers() }

// makeSentinel changes the configuration of a node into that of a Sentinel. A restarted Sentinel remembers its master,
// as a real one does in its configuration file.
func (m *member) makeSentinel(cfg *refnode.Config) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.monitored
	cfg.Sentinel, cfg.Users, cfg.Parameters, cfg.Zone = &known, nil, nil, ""
}

// informSentinels tells each Sentinel what it would see. It must run after each change of roles, links or the state of
// a node. It takes no lock of a server, so a busy server cannot delay it.
func (c *Cluster) informSentinels() {
	c.sentinelLock <- struct{}{}
	defer func() { <-c.sentinelLock }()
	for _, s := range c.sentinels() {
		node, err := s.running()
		if err != nil || s.isPaused() {
			continue
		}
		if latest := c.lastPromotion(); s.follows.master == nil || c.canHear(s, latest.master) {
			s.follows = latest
		}
		seen := c.seenBy(s)
		s.mu.Lock()
		s.monitored = seen
		s.mu.Unlock()
		_ = node.Observe(seen) // fails only if the Sentinel is paused or down; Resume and Restart inform it again
	}
}

func (c *Cluster) seenBy(s *member) refnode.Monitored {
	seen := refnode.Monitored{Name: masterName, Epoch: s.follows.epoch}
	for _, m := range c.members {
		m.mu.Lock()
		in := refnode.Instance{Addr: m.addr, ID: m.instanceID}
		m.mu.Unlock()
		in.Down = !c.reaches(s, m)
		switch {
		case m == s:
		case m == s.follows.master:
			seen.Master = in
		case m.isSentinel():
			seen.Sentinels = append(seen.Sentinels, in)
		default:
			in.Unlinked = !c.reaches(m, s.follows.master)
			seen.Replicas = append(seen.Replicas, in)
		}
	}
	return seen
}

// reaches reports whether `to` would answer a request of `from`.
func (c *Cluster) reaches(from, to *member) bool {
	_, down := to.running()
	return down == nil && !to.isPaused() && !c.link(from, to).IsShut()
}
