package survey

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/internal/shared/address"
)

// ErrUnknownNode means that no node of the cluster has the given ID or address.
var ErrUnknownNode = errors.New("no such node in the cluster")

// Addrs returns the addresses under which the survey knows n.
func (n *Node) Addrs() []string {
	return slices.DeleteFunc([]string{n.Addr, n.addr(), n.namedAddr(), n.Dialed()}, func(addr string) bool {
		return addr == "" || addr[0] == ':'
	})
}

// Find returns the node with the given ID or address. The first 8 characters of an ID are enough. An address may have
// any name of the node's host, and either of its ports.
func (c *Cluster) Find(ctx context.Context, name string) (*Node, error) {
	matches := c.Where(func(n *Node) bool {
		return slices.Contains(n.Addrs(), name) || (len(name) >= 8 && strings.HasPrefix(n.ID, name))
	})
	if host, port, err := net.SplitHostPort(name); len(matches) == 0 && err == nil {
		matches = c.at(ctx, host, port)
	}
	switch len(matches) {
	case 0:
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := address.CheckTCP(name); err != nil && strings.Contains(name, ":") {
			return nil, retry.Finalf("the address of a node: %w", err)
		}
		return nil, retry.Finalf("%q: %w", name, ErrUnknownNode)
	case 1:
		return matches[0], nil
	}
	return nil, retry.Finalf("%q matches the nodes %v: use the ID", name, matches)
}

// at returns the nodes that listen at a host and port. It compares IP addresses, and does not ask who answers there:
// the address may belong to a load balancer, which leads to any node.
func (c *Cluster) at(ctx context.Context, host, port string) []*Node {
	resolved := map[string][]net.IP{}
	resolve := func(host string) []net.IP {
		if _, ok := resolved[host]; !ok {
			if ip := net.ParseIP(host); ip != nil {
				return []net.IP{ip}
			}
			resolved[host], _ = net.DefaultResolver.LookupIP(ctx, "ip", host) // an unknown name matches only itself
		}
		return resolved[host]
	}
	var ports map[string]Ports
	if up := c.Up(); len(up) > 0 {
		ports, _ = up[0].Ports(ctx) // without them, only the port of CLUSTER NODES matches
	}
	return c.Where(func(n *Node) bool {
		announced := []string{strconv.Itoa(ports[n.ID].Plain), strconv.Itoa(ports[n.ID].TLS)}
		return slices.ContainsFunc(n.Addrs(), func(addr string) bool {
			h, p, _ := net.SplitHostPort(addr)
			if port != p && (port == "0" || p != strconv.Itoa(n.Port) || !slices.Contains(announced, port)) {
				return false
			}
			return strings.EqualFold(h, host) || slices.ContainsFunc(resolve(host), func(ip net.IP) bool {
				return slices.ContainsFunc(resolve(h), ip.Equal)
			})
		})
	})
}

// FindMaster is like Find, but fails unless the node is a master that is up.
func (c *Cluster) FindMaster(ctx context.Context, name string) (*Node, error) {
	n, err := c.Find(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case n.Err != nil:
		return nil, n.Err
	case n.Alone():
		return nil, fmt.Errorf("%v has not joined the cluster: use AddNode", n)
	case !n.IsMaster():
		return nil, fmt.Errorf("%v is a replica: name its master %.8s", n, n.MasterID)
	}
	return n, nil
}
