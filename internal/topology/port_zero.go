package topology

import (
	"net"
	"strconv"

	"github.com/slotmesh/slotmesh/slotmap"
)

// parseSlots converts a CLUSTER SLOTS reply to a slot map. `origin` is the address of the node that sent the reply.
// parseSlots may modify the reply.
//
// Some servers configured with `port 0` and `tls-port N` report port 0 for all nodes. parseSlots then gives each node
// the port of `origin`.
//
// The port is not replaced if the node has no host, or if other nodes have a real port. In these cases, port 0 means
// that the cluster has lost the node's address.
func parseSlots(reply []any, origin string) (*slotmap.Map, error) {
	_, service, _ := net.SplitHostPort(origin)
	if port, err := strconv.ParseInt(service, 10, 64); err == nil {
		for _, node := range nodesIfNoneHasPort(reply) {
			if host, _ := node[0].(string); host != "" {
				node[1] = port
			}
		}
	}
	return slotmap.Parse(reply, origin)
}

// nodesIfNoneHasPort returns each node's [host, port, ...] entry if all ports in the reply are 0. Otherwise
// it returns nil.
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
