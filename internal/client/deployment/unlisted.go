package deployment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/clusternodes"
	"github.com/slotmesh/slotmesh/slotmap"
)

// An Unlisted is a node of the cluster that a slot map lacks. CLUSTER SLOTS leaves out masters without slots, although they can have
// the keys of a moving slot. It also leaves out their replicas, and replicas that have failed or have no data yet.
type Unlisted struct {
	Addr    string // the node's ID if the cluster has lost its address
	Replica bool
	Failed  bool // the cluster or the client has found that the node is down
	HasKeys bool // it is the master of a slot that has no master in the slot map
}

// Unlisted asks a master which nodes `slots` lacks. It begins with the master at `first`, unless that is "".
//
// It returns no node and no error if the masters do not know or permit CLUSTER NODES, or if the user supplies the slot map.
func (s *Servers) Unlisted(ctx context.Context, slots *slotmap.Map, first string) ([]Unlisted, error) {
	if !s.Rules().Slots || s.config.Deployment.Load != nil || (len(slots.Shards()) > 0 && slots.Shards()[0].Master.ID == "") {
		return nil, nil
	}
	reply, err := s.clusterNodes(ctx, slots, first)
	if err != nil {
		return nil, fmt.Errorf("asking for the nodes that the slot map lacks: %w", err)
	}
	unlisted := parseUnlisted(reply, slots)
	for i, u := range unlisted {
		if !u.Failed {
			unlisted[i].Failed = IsDown(ctx, s.Nodes.Follow(u.Addr)) // the cluster takes its node timeout to notice
		}
	}
	return unlisted, nil
}

// clusterNodes returns the reply of any master to CLUSTER NODES, or "" after a permanent refusal.
func (s *Servers) clusterNodes(ctx context.Context, slots *slotmap.Map, first string) (string, error) {
	var masters []string
	for _, shard := range slots.Shards() {
		if addr := shard.Master.Addr; addr != first && s.Nodes.IsUp(addr) {
			masters = append(masters, addr)
		}
	}
	if first != "" {
		masters = slices.Insert(masters, 0, first)
	}
	err := errors.New("no master is available")
	masters = masters[:min(len(masters), askedMasters)]
	for i, addr := range masters {
		try, cancel := ctx, func() {}
		if i < len(masters)-1 {
			try, cancel = context.WithTimeout(ctx, nodePatience)
		}
		cmd := redis.NewStringCmd(ctx, "cluster", "nodes")
		err = s.Query(try, addr, cmd)
		cancel()
		if _, isReply := err.(redis.Error); err == nil || (isReply && !s.opts.Retries(err.Error())) {
			return cmd.Val(), nil
		}
	}
	return "", err
}

// A master that hangs must not keep a command from the others. So clusterNodes asks up to askedMasters, and waits for
// each but the last for nodePatience.
const (
	askedMasters = 3
	nodePatience = time.Second
)

// IsDown reports whether a new connection to n fails at once, as when its process has ended. A node that is merely silent might
// still have keys and clients. n may be nil.
func IsDown(ctx context.Context, n *node.Node) bool {
	if n == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, nodePatience)
	defer cancel()
	conn, err := n.Dial(ctx)
	if err == nil {
		_ = conn.Close()
	}
	failure, ok := errors.AsType[*net.OpError](err)
	return ok && failure.Op == "dial" && !failure.Timeout() && ctx.Err() == nil
}

// addrLike returns the address of the node on line l, in the form that the slot map has for another node: the node on the line
// `like` has the address `its` there. The result is "" if the address is unknown.
func addrLike(l, like clusternodes.Line, its string) string {
	addr, _ := l.Address() // the bus port is not needed
	model, _ := like.Address()
	host, port, _ := net.SplitHostPort(its)
	switch host {
	case model.IP:
		host = addr.IP
	case model.Hostname:
		host = cmp.Or(addr.Hostname, addr.IP)
	} // otherwise the cluster names no hosts, and all nodes are at the host that has answered
	if model.Port != 0 { // some servers report port 0 for every node
		port = strconv.Itoa(addr.Port)
	}
	if l.Has("noaddr") || host == "" || port == "0" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// parseUnlisted returns the nodes in a reply to CLUSTER NODES that `slots` lacks.
func parseUnlisted(reply string, slots *slotmap.Map) (unlisted []Unlisted) {
	lines, addrs, listed := slices.Collect(clusternodes.Lines(reply)), make(map[string]string), make(map[string]bool)
	for _, n := range slots.Nodes() {
		addrs[n.ID], listed[n.Addr] = n.Addr, true
	}
	i := slices.IndexFunc(lines, func(l clusternodes.Line) bool { return addrs[l.ID] != "" })
	if i < 0 {
		return nil // a proxy that makes up its nodes
	}
	for _, l := range lines {
		if addrs[l.ID] != "" || l.Has("handshake") {
			continue
		}
		addr := addrLike(l, lines[i], addrs[lines[i].ID])
		if listed[addr] {
			continue
		}
		ranges, _ := l.Slots() // only the first slot is needed
		unlisted = append(unlisted, Unlisted{
			Addr: cmp.Or(addr, l.ID), Replica: !l.Has("master"), Failed: addr == "" || l.Has("fail"),
			HasKeys: len(ranges) > 0 && slots.Shard(ranges[0].First) == nil,
		})
	}
	return unlisted
}
