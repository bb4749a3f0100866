package refnode

import (
	"fmt"
	"slices"
	"time"
)

// Monitored is what a Sentinel knows about its master. A Sentinel of this package has no connections to the servers:
// the caller tells it what it would see.
type Monitored struct {
	Name      string
	Epoch     int64 // the number of failovers
	Master    Instance
	Replicas  []Instance
	Sentinels []Instance // the other Sentinels
}

// An Instance is a server or a Sentinel, as a Sentinel sees it.
type Instance struct {
	Addr, ID string
	Down     bool
	Unlinked bool // a replica has no link to the master

	downSince, unlinkedSince time.Time
}

// InstanceID returns the ID under which Sentinels list this node.
func (n *Node) InstanceID() string {
	if n.cfg.Sentinel != nil {
		return n.cfg.nodeID()
	}
	return n.runID
}

// Observe replaces the knowledge of a Sentinel, and publishes the events for what has changed. If the node is paused,
// Observe returns ErrUnavailable instead of waiting.
func (n *Node) Observe(m Monitored) error {
	if !n.acquireUnlessPaused(nil) {
		return ErrUnavailable
	}
	defer n.release()
	n.observe(m)
	return nil
}

func (n *Node) observe(m Monitored) {
	old := n.monitored
	m.Replicas, m.Sentinels = slices.Clone(m.Replicas), slices.Clone(m.Sentinels)
	n.monitored = m
	if old.Master.Addr != m.Master.Addr {
		n.announce("+switch-master", m.Name+" "+ipAndPort(old.Master.Addr)+" "+ipAndPort(m.Master.Addr))
		for _, replica := range m.Replicas {
			n.announce("+slave", m.eventText("slave", replica))
		}
	}
	known := slices.Concat([]Instance{old.Master}, old.Replicas, old.Sentinels)
	n.compareInstance("master", &n.monitored.Master, known)
	for i := range m.Replicas {
		n.compareInstance("slave", &m.Replicas[i], known)
	}
	for i := range m.Sentinels {
		n.compareInstance("sentinel", &m.Sentinels[i], known)
	}
}

// compareInstance records since when an instance has been down or without a link, and announces a change.
func (n *Node) compareInstance(kind string, in *Instance, known []Instance) {
	var before Instance
	if i := slices.IndexFunc(known, func(k Instance) bool { return k.Addr == in.Addr }); i >= 0 {
		before = known[i]
	}
	in.downSince, in.unlinkedSince = n.now(), n.now()
	if before.Down {
		in.downSince = before.downSince
	}
	if before.Unlinked {
		in.unlinkedSince = before.unlinkedSince
	}
	if in.Down != before.Down {
		n.announce(map[bool]string{true: "+sdown", false: "-sdown"}[in.Down], n.monitored.eventText(kind, *in))
	}
}

func (n *Node) announce(event, text string) {
	n.deliver(nil, Message{Channel: []byte(event), Payload: []byte(text)})
}

// nameOf returns the name of an instance. The kind is "master", "slave" or "sentinel".
func (m *Monitored) nameOf(kind string, in Instance) string {
	return map[string]string{"master": m.Name, "slave": in.Addr, "sentinel": in.ID}[kind]
}

func (m *Monitored) eventText(kind string, in Instance) string {
	text := fmt.Sprintf("%s %s %s", kind, m.nameOf(kind, in), ipAndPort(in.Addr))
	if kind != "master" {
		text += fmt.Sprintf(" @ %s %s", m.Name, ipAndPort(m.Master.Addr))
	}
	return text
}

func ipAndPort(addr string) string {
	ip, port := splitAddr(addr)
	return ip + " " + port
}

// quorum returns the size of a majority of the Sentinels.
func (m *Monitored) quorum() int { return (len(m.Sentinels)+1)/2 + 1 }

// disconnectClients closes all connections, as a Sentinel does with CLIENT KILL when it reconfigures a server.
func (n *Node) disconnectClients() {
	for _, s := range n.sessions.all() {
		n.closeSession(s)
	}
}
