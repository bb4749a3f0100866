// Package replication has the parts of Redis replication that do not depend on a node: the history of the stream, the
// form in which commands enter the stream, and the replica's side of the PSYNC protocol.
package replication

// A Position is a replication ID and a byte offset. Together they identify one state of the data.
type Position struct {
	ID     string
	Offset int64
}

// A History holds a node's replication position and its backlog. The backlog is the most recent part of the
// replication stream. After a broken connection or a failover, a replica can catch up from the backlog and so avoid a
// full resynchronization.
type History struct {
	Position

	// Previous holds the replication ID that was in use before the last call of Branch. It also holds the offset at
	// which that ID ended.
	Previous Position

	// Active becomes true when the node first gets a replica or a master. Writes are recorded only from then on.
	Active bool

	backlog []byte
}

// Append adds p to the replication stream. Only the last `size` bytes of the stream are kept in the backlog.
func (h *History) Append(p []byte, size int64) {
	h.Offset += int64(len(p))
	h.backlog = append(h.backlog, p...)
	h.backlog = h.backlog[max(h.Len()-size, 0):]
}

// Len returns the number of bytes that the History has kept.
func (h *History) Len() int64 { return int64(len(h.backlog)) }

// Branch continues the stream under a new replication ID. A newly promoted master must call it.
//
// The new ID is needed because the old master may have accepted writes that this node never received. From here on,
// the same offset can therefore mean different data on the two nodes.
func (h *History) Branch(id string) {
	if id != h.ID {
		h.Previous, h.ID = h.Position, id
	}
}

// Since returns the part of the replication stream that a replica at position p has not received yet. If ok is false,
// the replica needs a full resynchronization.
func (h *History) Since(p Position) (missing []byte, ok bool) {
	related := p.ID == h.ID || (p.ID != "" && p.ID == h.Previous.ID && p.Offset <= h.Previous.Offset)
	first := h.Offset - h.Len()
	if !h.Active || !related || p.Offset < first || p.Offset > h.Offset {
		return nil, false
	}
	return h.backlog[p.Offset-first:], true
}
