package topology

import (
	"errors"
	"net"
	"slices"
	"strconv"

	"github.com/slotmesh/slotmesh/slotmap"
)

// parseSlots converts a CLUSTER SLOTS reply to a slot map. `origin` is the address of the node that sent the reply.
// parseSlots may modify the reply.
//
// A replica whose entry has a defect is left out, and reported once. Many servers accept any text as cluster-announce-ip, and
// pass it on to all nodes (valkey-io/valkey#3199). A defect in the entry of a master makes the whole reply invalid.
func (t *Tracker) parseSlots(reply []any, origin string) (*slotmap.Map, error) {
	t.fillInPorts(reply, origin)
	slots, err := slotmap.Parse(reply, origin)
	bad, onlyReplicas := errors.AsType[badReplicas](err)
	if !onlyReplicas {
		return slots, err
	}
	slots, defects := bad.WithoutReplicas()
	for _, defect := range defects {
		if _, isKnown := t.replicaDefects.LoadOrStore(defect.Error(), true); !isKnown {
			t.opts.OnBadReplica(defect)
		}
	}
	return slots, nil
}

// badReplicas is the error of slotmap.Parse for a reply whose only defects are in the entries of replicas.
type badReplicas interface {
	error
	WithoutReplicas() (rest *slotmap.Map, defects []error)
}

// fillInPorts works around servers that report port 0 for every node, as some do with `port 0` and `tls-port N`. If all ports
// in the reply are 0, it replaces them with the port of `origin`.
//
// An empty host with port 0 can also mean that the cluster has lost a node's address, so that port stays. The exception is a
// cluster that seems to have no other node: Redis 7.0 does not know its own host until another node has met it.
func (t *Tracker) fillInPorts(reply []any, origin string) {
	_, service, _ := net.SplitHostPort(origin)
	port, err := strconv.ParseInt(service, 10, 64)
	if err != nil {
		return
	}
	nodes := nodesIfNoneHasPort(reply)
	isAlone := t.knowsOnly(origin) && !slices.ContainsFunc(nodes, func(node []any) bool { return idOf(node) != idOf(nodes[0]) })
	for _, node := range nodes {
		if host, _ := node[0].(string); host != "" || (isAlone && idOf(node) != "") {
			node[1] = port
		}
	}
}

// knowsOnly reports whether addr is the only address among the seeds and in the current slot map.
func (t *Tracker) knowsOnly(addr string) bool {
	return !slices.ContainsFunc(t.opts.Seeds, func(seed string) bool { return seed != addr }) &&
		!slices.ContainsFunc(t.known.Load().Nodes(), func(n slotmap.Node) bool { return n.Addr != addr })
}

// idOf returns the ID in the entry [host, port, id, ...] of a node, or "".
func idOf(node []any) (id string) {
	if len(node) > 2 {
		id, _ = node[2].(string)
	}
	return id
}

// nodesIfNoneHasPort returns the [host, port, ...] entries of all nodes in a reply to CLUSTER SLOTS. It returns nil if
// any node has a port other than 0.
func nodesIfNoneHasPort(reply []any) (nodes [][]any) {
	for _, entry := range reply {
		fields, _ := entry.([]any)
		for _, field := range fields {
			if node, _ := field.([]any); len(node) >= 2 {
				if node[1] != int64(0) {
					return nil
				}
				nodes = append(nodes, node)
			}
		}
	}
	return nodes
}
