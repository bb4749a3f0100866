package refnode

import (
	"bytes"
	"fmt"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/replication"
)

// replicateExpiry is called before an expired key is removed. Normally it sends a DEL to the replicas.
//
// A node that uses the cluster bus postpones the deletion in two cases. It then keeps the value in n.stream.hidden,
// where clients cannot see it:
//
//   - The node is a replica. Only the master decides about the deletion, because the master may already have extended
//     the TTL.
//   - The node is a master in a manual failover. During the failover, it must add nothing to the replication stream,
//     not even a DEL.
func (n *Node) replicateExpiry(name string) {
	if n.stream != nil && (n.stream.master != nil || n.bus.pausesWrites) {
		if key, err := n.exportKey(name); err == nil {
			n.stream.hidden[name] = key
		}
		return
	}
	if n.hasMaster() {
		n.keys.expiredLocally[name] = struct{}{} // applyPending restores the key if it has not expired on the master
	}
	n.propagateDelete(name)
}

// deleteHiddenKeys sends the replicas a DEL for each hidden key. A hidden key has expired, but replicateExpiry has
// postponed its deletion. On a replica, deleteHiddenKeys does nothing.
func (n *Node) deleteHiddenKeys() {
	if n.stream.master == nil {
		for name := range n.stream.hidden {
			n.propagateDelete(name)
		}
		clear(n.stream.hidden)
	}
}

// applyFromStream runs a command from the replication stream.
//
// A key may expire while the command is on its way from the master. The replica must still get the same result as the
// master, so it runs the command as if the key had not expired yet.
func (n *Node) applyFromStream(c replication.Command) error {
	spec, err := n.commands.Find(c)
	if err != nil {
		return fmt.Errorf("the master has sent %q, which this node cannot run", c[0])
	}
	if !spec.Flags.Has(command.Write) && !c.Is("pfcount") {
		return nil // skip commands that change no data: PING, SELECT and Valkey's CLUSTER SETSLOT
	}
	at := n.dataNow().UnixMilli()
	if expiry, ok := c.ExpiryTime(); ok {
		at = min(at, expiry-1)
	}
	for _, name := range appendKeys(nil, c, spec.Keys(c, nil)) {
		if key, ok := n.stream.hidden[string(name)]; ok {
			delete(n.stream.hidden, key.Name)
			n.setValue(key.Name, key.Value, key.ExpiresAt)
		}
		if expiry, ok := n.keys.data.Deadline(string(name)); ok {
			at = min(at, expiry.UnixMilli()-1)
		}
	}
	n.apply(time.UnixMilli(at), c)
	if c.Is("flushall") || c.Is("flushdb") {
		clear(n.stream.hidden)
	}
	if refusal, failed := bytes.CutPrefix(n.masterRequest.out, []byte("-")); failed {
		return fmt.Errorf("%s from the master has failed: %s", title(spec), bytes.TrimSpace(refusal))
	}
	return nil
}

// discardHistory drops the replication backlog, so that the next PSYNC needs a full resynchronization. It is called
// when the node's data no longer matches the replication stream.
func (n *Node) discardHistory() {
	n.stream.history = replication.History{ID: randomID(), Offset: n.offset}
	n.stream.batch = replication.Batch{}
	n.resyncReplicas()
}

// replaceData replaces all keys, and begins a new replication history at the given position.
func (n *Node) replaceData(at replication.Position, keys []replication.Key) {
	n.resyncReplicas()
	n.flushAll()
	clear(n.stream.hidden)
	for _, key := range keys {
		n.setValue(key.Name, key.Value, key.ExpiresAt)
	}
	n.stream.history = replication.History{Position: at, Active: true}
	n.offset, n.stream.lastWrite = at.Offset, at.Offset
	n.serveBlocked(n.dataNow())
}
