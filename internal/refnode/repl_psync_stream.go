package refnode

import (
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/replication"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// maxReplicaBuffer limits the bytes of the replication stream that a master buffers for one replica. Redis
// has the same limit.
const maxReplicaBuffer = 256 << 20

// A replicationStream holds the state of replication over the network. A node has a replicationStream only if it uses
// the cluster bus. The node's lock guards all fields.
type replicationStream struct {
	history   replication.History
	batch     replication.Batch // the writes of the running command
	lastWrite int64             // replication offset after the last write command; pings do not change it
	pingedAt  time.Time
	replicas  []*session
	master    *masterLink                // nil on a master
	hidden    map[string]replication.Key // expired keys, hidden from clients but kept until the master deletes them; see replicateExpiry
}

func newStream() *replicationStream {
	s := &replicationStream{hidden: map[string]replication.Key{}}
	s.history.ID = randomID()
	return s
}

// addToStream adds a write command to the replication stream. It does nothing on a replica, because a replica only
// forwards the stream that it receives from its master.
func (n *Node) addToStream(args [][]byte) {
	if s := n.stream; s.history.Active && s.master == nil {
		s.batch.Add(args)
	}
}

// commitBatch sends the writes of a finished command to the replicas.
func (n *Node) commitBatch() {
	if s := n.stream; s != nil && !s.batch.IsEmpty() && n.script == nil {
		n.feed(s.batch.Take())
		s.lastWrite = n.offset
	}
}

// propagateDelete replicates a deletion that no client asked for, such as an expiry.
//
// The DEL is sent to the replicas immediately. Otherwise it would be replicated in one transaction with the next
// command, whose keys may be in a different slot. But if the running command has already made writes, the DEL is sent
// together with those writes.
func (n *Node) propagateDelete(key string) {
	alone := n.stream != nil && n.stream.batch.IsEmpty()
	n.propagate(n.dataNow(), replication.NewCommand("del", key))
	if alone {
		n.commitBatch()
	}
}

// feed appends bytes to the replication stream.
func (n *Node) feed(p []byte) {
	n.stream.history.Append(p, n.busNumber("repl-backlog-size"))
	n.offset = n.stream.history.Offset
	n.traffic.add(replicationOutput, len(p)*len(n.stream.replicas))
	n.dropReplicas(func(s *session) bool { return s.out.push(p, time.Time{}) > s.replica.startSize+maxReplicaBuffer })
}

// feedControl adds a control command, such as PING, to the replication stream. It sends nothing during a
// manual failover, when the replication offset must not change.
func (n *Node) feedControl(words ...string) {
	if s := n.stream; s != nil && s.master == nil && len(s.replicas) > 0 && !n.bus.pausesWrites {
		n.feed(replication.NewCommand(words...).Append(nil))
	}
}

func (n *Node) requestAcks() { n.feedControl("REPLCONF", "GETACK", "*") }

// dropReplicas disconnects each replica for which the given function returns true. Replicas that were already
// disconnected are removed from the list too.
func (n *Node) dropReplicas(selects func(*session) bool) {
	n.stream.replicas = slices.DeleteFunc(n.stream.replicas, func(s *session) bool {
		if s.ctx.Err() == nil && selects(s) {
			n.closeSession(s)
		}
		return s.ctx.Err() != nil
	})
}

// resyncReplicas forces all replicas to reconnect, so that they learn the new replication ID.
func (n *Node) resyncReplicas() { n.dropReplicas(func(*session) bool { return true }) }

func (n *Node) tickReplication() {
	s, now := n.stream, n.now()
	timeout := time.Duration(n.busNumber("repl-timeout")) * time.Second
	n.expire(n.dataNow())
	n.dropReplicas(func(s *session) bool { return s.replica.sendsAcks && now.Sub(s.replica.ackedAt) > timeout })
	if now.Sub(s.pingedAt).Milliseconds() >= n.bus.machine.Settings.ReplPingPeriod {
		s.pingedAt = now
		n.feedControl("PING")
	}
	if s.master != nil {
		s.master.tick(now, timeout)
	}
}

// updateRole starts or stops replication from a master, according to this node's role in n.view.
func (n *Node) updateRole(changes view.Changes) {
	s, id := n.stream, n.view.Myself().MasterID
	old := s.master
	if (old == nil && id == "") || (old != nil && old.masterID == id) {
		return
	}
	n.commitBatch()
	if old != nil {
		old.stop()
	} else if n.script != nil {
		// This master is becoming a replica while a script is running. The script's writes will never reach the new master,
		// so the two nodes will have different data. Force a full resynchronization.
		n.discardHistory()
	}
	s.master = nil
	switch {
	case id != "":
		s.master = n.startMasterLink(id)
	case changes.Flush:
		n.replaceData(replication.Position{ID: randomID(), Offset: n.offset}, nil)
		_ = n.restoreLibraries(nil, "flush")
	default:
		s.history.Branch(randomID())
		s.lastWrite = n.offset
		n.resyncReplicas()
		n.deleteHiddenKeys()
	}
}
