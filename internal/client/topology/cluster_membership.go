package topology

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/clusternodes"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/slotmap"
)

// ErrForeignNode means that the server at an address does not belong to the cluster of the client.
var ErrForeignNode = errors.New("the server at this address does not belong to the cluster")

// A foreignError is an ErrForeignNode with details about the server.
type foreignError struct {
	id      string  // node ID of the server; "" if it has not reported one
	cluster nodeIDs // nodes in the slot map of the server; empty if it has no slot map
}

func (e *foreignError) Error() string {
	if len(e.cluster) == 0 {
		return ErrForeignNode.Error() + ": it has joined no cluster that serves slots"
	}
	return fmt.Sprintf("%v: it is a node of another cluster (see slotmesh.Options.NewClusterAfter)", ErrForeignNode)
}

func (e *foreignError) Unwrap() error { return ErrForeignNode }

// An Ask sends cmd to the server that is being checked, and returns the error of cmd.
type Ask func(ctx context.Context, cmd redis.Cmder) error

// membership records which nodes belong to the Tracker's cluster.
//
// A cluster has no name or ID, so the Tracker recognizes it by its node IDs. Addresses are not reliable: a node of
// another cluster may take over a dead node's address while slot maps and MOVED replies still point there.
type membership struct {
	mu sync.Mutex
	// ids is the set of node IDs in the latest loaded slot map. The Tracker does not keep IDs from older slot maps: a
	// node that has left the cluster may have joined another cluster under the same ID, and must not be accepted.
	//
	// The set is never modified, only replaced. While it is empty, membership cannot be checked.
	ids     nodeIDs
	servers map[string]*server // by address
}

// A server holds the result of the cluster membership check for one address. The mutex membership.mu guards all fields
// except `checking`.
type server struct {
	checking  chan struct{} // used as a lock (capacity 1), so that only one connection at a time queries the server
	unchecked nodeIDs       // node IDs reported here before the cluster's IDs were known; membership.replace checks them later
	foreign   bool          // the last membership check has failed
	passed    time.Time     // when a new connection last passed the membership check
	passedID  string        // node ID reported on the connection that last passed the check
}

// checkLasts is how long a passed membership check stays valid. During this time, new connections to the same server
// skip the check. This saves work when hundreds of connections open together, because each check loads the server's
// slot map, which can be large.
const checkLasts = time.Second

// checkNode returns nil if a new connection to addr may be used. Pass the server's reply to CLUSTER MYID as id, or
// "" if the server refused that command. If the ID belongs to a known node, checkNode needs no further query.
// Shard IDs are not used: Redis 7.0 has none, and a new node of a shard lists the known nodes anyway.
//
// If the server is not part of the cluster, the error wraps ErrForeignNode. Any other error means that a query has
// failed temporarily.
func (c *clusterSource) checkNode(ctx context.Context, addr, id string, ask Ask) error {
	if c.prefersPlain && addr == c.opts.Seeds[0] {
		c.noteIDAtSeed(id)
	}
	s, accepted := c.members.accepts(addr, id)
	if accepted {
		return nil
	}
	select {
	case s.checking <- struct{}{}:
		defer func() { <-s.checking }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if _, accepted := c.members.accepts(addr, id); accepted { // another connection may have finished the check while we waited
		return nil
	}
	cmd := redis.NewSliceCmd(ctx, "cluster", "slots")
	switch err := ask(ctx, cmd); {
	case isStandalone(err) && !c.acceptsStandalone(addr):
		return c.reject(addr, &foreignError{})
	case c.mayAnswerLater(err) && !c.admitsBusy(addr, err):
		return err
	case err != nil:
		return nil // accept the server: it refuses CLUSTER SLOTS, so it cannot be checked
	}
	slots, _ := c.parseSlots(cmd.Val(), addr) // an invalid reply is treated as an empty slot map
	if err := c.checkMap(ctx, addr, id, slots, ask); err != nil {
		return err
	}
	if c.replacesOnlyNode(idsInMap(slots)) {
		c.RefreshSoon() // to leave the old node, which may still have connections
	}
	c.members.pass(addr, id)
	return nil
}

// checkMap checks that the server at addr belongs to the client's cluster. The server passes if it knows at least one
// node of that cluster.
//
// checkMap first looks for such a node in `slots`, the slot map that the server has sent. If it finds none, it asks
// the server for CLUSTER NODES and looks there.
func (c *clusterSource) checkMap(ctx context.Context, addr, id string, slots *slotmap.Map, ask Ask) error {
	ours, theirs := c.members.known(), idsInMap(slots)
	if len(ours) == 0 || c.replacesOnlyNode(theirs) {
		return nil
	}
	if !ours.overlaps(theirs) {
		// The server's slot map has no known node, but the server may still belong to the cluster. A slot map leaves
		// out failed nodes and nodes without slots. So after a failover in a small cluster, all nodes in the map can
		// be new to the client. Check CLUSTER NODES too, which lists all nodes.
		cmd := redis.NewStringCmd(ctx, "cluster", "nodes")
		if err := ask(ctx, cmd); c.mayAnswerLater(err) {
			return err
		}
		if !ours.overlaps(idsInList(cmd.Val())) {
			return c.reject(addr, &foreignError{id: id, cluster: theirs})
		}
	}
	return nil
}

// reject records that the server at addr does not belong to the cluster, and returns err.
func (c *clusterSource) reject(addr string, err *foreignError) error {
	if c.members.fail(addr) {
		c.opts.OnForeignNode(addr, err.id)
	}
	return err
}

// learnMembers replaces the set of known nodes with the nodes in a loaded slot map.
func (c *clusterSource) learnMembers(slots *slotmap.Map) {
	ids := idsInMap(slots)
	if !c.checksNodes || len(ids) == 0 {
		return
	}
	inUse := make(map[string]bool)
	for _, addr := range c.opts.Seeds {
		inUse[addr] = true
	}
	for _, n := range slots.Nodes() {
		inUse[n.Addr] = true
	}
	if c.replacesOnlyNode(ids) {
		c.opts.OnOnlyNodeReplaced(slices.Clone(c.opts.Seeds))
	}
	for _, addr := range c.members.replace(ids, inUse) {
		c.opts.Reconnect(addr)
	}
	for _, n := range c.known.Load().Nodes() {
		replaced := n.ID != "" && !ids[n.ID] && slices.ContainsFunc(slots.Nodes(), func(now slotmap.Node) bool { return now.Addr == n.Addr })
		if replaced {
			c.opts.Reconnect(n.Addr) // its host name has moved to another node, but it may still be running
		}
	}
}

func (m *membership) known() nodeIDs {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ids
}

// replace sets the node IDs of the cluster. It also forgets every server whose address is not in `keep`.
//
// Some connections were opened before the cluster's node IDs were known. replace checks these connections now, and
// returns the addresses of those whose node ID is not in `ids`. The caller should reconnect to these addresses,
// because the connections may lead to another cluster.
func (m *membership) replace(ids nodeIDs, keep map[string]bool) (doubtful []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ids = ids
	for addr, s := range m.servers {
		for id := range s.unchecked {
			if !ids[id] {
				doubtful = append(doubtful, addr)
			}
		}
		clear(s.unchecked)
		if !keep[addr] {
			delete(m.servers, addr)
		}
	}
	return doubtful
}

// accepts reports whether a new connection to addr can be accepted without further queries. `id` is the node ID that
// the server has reported on that connection. The first result is the stored state of the membership check for addr.
func (m *membership) accepts(addr, id string) (*server, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.at(addr)
	switch {
	case len(m.ids) == 0:
		s.unchecked[id] = true
	case m.ids[id]:
		s.foreign = false
	default:
		return s, id == s.passedID && time.Since(s.passed) < checkLasts
	}
	return s, true
}

func (m *membership) pass(addr, id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.at(addr)
	s.foreign, s.passed, s.passedID = false, time.Now(), id
}

// fail marks the server at addr as foreign, that is, as not part of this cluster. It returns false if the server was
// already marked.
func (m *membership) fail(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.at(addr)
	first := !s.foreign
	s.foreign, s.passed = true, time.Time{}
	return first
}

func (m *membership) isForeign(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.servers[addr]
	return s != nil && s.foreign
}

// at returns the entry of an address, and creates it if necessary. The caller must hold m.mu.
func (m *membership) at(addr string) *server {
	if m.servers[addr] == nil {
		m.servers[addr] = &server{checking: make(chan struct{}, 1), unchecked: make(nodeIDs)}
	}
	return m.servers[addr]
}

const (
	// admitBusyFor is how long AdmitBusyNodes stays in effect. It must be longer than 5 s, because a node that is
	// running a script answers nothing for the first 5 s, and only then starts to answer BUSY.
	admitBusyFor = 10 * time.Second

	// uncheckedLifetime is how long the client keeps a new connection to a node that answers BUSY. The client accepts
	// such a connection without checking which cluster the node belongs to. When the time is over, the client
	// reconnects, so that the check can run.
	uncheckedLifetime = time.Second
)

// AdmitBusyNodes briefly allows new connections to servers that answer BUSY, so that the client can send SCRIPT KILL.
// Normally Admission.CheckNode rejects a busy server, because the server cannot say which cluster it belongs to.
func (t *Tracker) AdmitBusyNodes() {
	until := time.Now().Add(admitBusyFor)
	t.admitBusyUntil.Store(&until)
}

// admitsBusy reports whether a new connection to addr may be used, although the cluster membership check has failed
// with err. It returns true if err is a BUSY reply and AdmitBusyNodes was called recently.
func (c *clusterSource) admitsBusy(addr string, err error) bool {
	until := c.admitBusyUntil.Load()
	if until == nil || time.Now().After(*until) || !redis.HasErrorPrefix(err, "BUSY ") {
		return false
	}
	c.opts.Go(func(ctx context.Context) {
		if sleep.For(ctx, uncheckedLifetime) == nil {
			c.opts.Reconnect(addr)
		}
	})
	return true
}

// nodeIDs is a set of node IDs.
type nodeIDs map[string]bool

// idsInMap returns the IDs in a slot map. The set is empty if the server reports no IDs.
func idsInMap(slots *slotmap.Map) nodeIDs {
	ids := make(nodeIDs)
	for _, n := range slots.Nodes() {
		if n.ID != "" {
			ids[n.ID] = true
		}
	}
	return ids
}

// idsInList returns the IDs in a reply to CLUSTER NODES.
func idsInList(nodes string) nodeIDs {
	ids := make(nodeIDs)
	for line := range strings.Lines(nodes) {
		l, _ := clusternodes.ParseLine(line) // an incomplete line has an ID too
		ids[l.ID] = true
	}
	return ids
}

// overlaps reports whether the two sets have a node in common.
func (ids nodeIDs) overlaps(other nodeIDs) bool {
	for id := range other {
		if ids[id] {
			return true
		}
	}
	return false
}
