package refnode

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/replication"
)

// A replicaState is what a master knows about the progress of one replica.
type replicaState struct {
	ip, port string
	offset   int64
	lag      time.Duration // time since the last acknowledgement
}

func (n *Node) replicaStates() (states []replicaState) {
	for _, f := range n.replicas {
		ip, port := splitAddr(f.node.addr)
		states = append(states, replicaState{ip: ip, port: port, offset: n.offset - f.lag()})
	}
	if n.stream == nil {
		return states
	}
	for _, s := range n.stream.replicas {
		if r := &s.replica; s.ctx.Err() == nil {
			ip, _ := splitAddr(s.remote)
			states = append(states, replicaState{cmp.Or(r.ip, ip), strconv.FormatInt(r.port, 10), r.acked, n.now().Sub(r.ackedAt)})
		}
	}
	return states
}

// history returns the replication history. On a node without a bus, the history has a position but no
// backlog.
func (n *Node) history() *replication.History {
	if n.stream != nil {
		return &n.stream.history
	}
	id := n.runID
	if master := n.master(); master != nil && n.isReplica() {
		id = master.runID
	}
	return &replication.History{ID: id, Offset: n.offset}
}

func (n *Node) infoReplication(i *info) {
	if n.isReplica() {
		n.infoReplica(i)
	} else {
		i.add("role", "master")
	}
	replicas := n.replicaStates()
	i.add("connected_slaves", len(replicas))
	if n.settings.minReplicas > 0 && n.settings.number("min-replicas-max-lag") > 0 {
		i.add("min_slaves_good_slaves", n.goodReplicas())
	}
	for k, r := range replicas {
		i.add("slave"+strconv.Itoa(k), fmt.Sprintf("ip=%s,port=%s,state=online,offset=%d,lag=%d", r.ip, r.port, r.offset, seconds(r.lag)))
	}
	i.add("master_failover_state", "no-failover")
	n.infoHistory(i, n.history())
}

func (n *Node) infoHistory(i *info, h *replication.History) {
	branch, active, first := int64(-1), 0, int64(0)
	if h.Previous.ID != "" {
		branch = h.Previous.Offset + 1
	}
	if h.Active {
		active, first = 1, h.Offset-h.Len()+1
	}
	i.add("master_replid", h.ID)
	i.add("master_replid2", cmp.Or(h.Previous.ID, strings.Repeat("0", 40)))
	i.add("master_repl_offset", h.Offset)
	i.add("second_repl_offset", branch)
	i.add("repl_backlog_active", active)
	i.add("repl_backlog_size", n.parameter("repl-backlog-size"))
	i.add("repl_backlog_first_byte_offset", first)
	i.add("repl_backlog_histlen", h.Len())
}

// infoReplica writes the fields that only replicas have.
func (n *Node) infoReplica(i *info) {
	master, link := n.viewOfMaster(), n.masterLink()
	status, silence := "down", int64(-1)
	if n.isLinked() {
		status, silence = "up", 0
	}
	if link != nil && link.up {
		silence = seconds(n.now().Sub(link.contactAt))
	}
	i.add("role", "slave")
	i.add("master_host", master.IP)
	i.add("master_port", master.Port)
	i.add("master_link_status", status)
	i.add("master_last_io_seconds_ago", silence)
	i.add("master_sync_in_progress", 0)
	i.add("slave_read_repl_offset", n.offset)
	i.add("slave_repl_offset", n.offset)
	if link != nil && !link.up {
		i.add("master_link_down_since_seconds", link.secondsDown())
	}
	i.add("slave_priority", n.parameter("replica-priority"))
	i.add("slave_read_only", 1)
	i.add("replica_announced", map[string]int{"no": 0, "yes": 1}[n.parameter("replica-announced")])
}

// secondsDown returns how long the link to the master has been down, or -1 if the link was never up.
func (l *masterLink) secondsDown() int64 {
	if l.downAt.IsZero() {
		return -1
	}
	return seconds(l.node.now().Sub(l.downAt))
}

// masterLink returns this replica's link to its master. It returns nil if the node is a master or has no
// bus.
func (n *Node) masterLink() *masterLink {
	if n.stream == nil {
		return nil
	}
	return n.stream.master
}

// isLinked reports whether the node receives the writes of a master, directly or over the network.
func (n *Node) isLinked() bool {
	link := n.masterLink()
	return n.hasMaster() || (link != nil && link.up)
}
