package survey

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// This file finds addresses in the cluster that do not lead to the node that they stand for.

// A Twin is a second running process with the ID of a member, such as a copy of its machine. The other nodes follow
// whichever of the two has spoken last.
type Twin struct{ Member, Other *Node }

func (t Twin) String() string {
	age := func(n *Node) time.Duration { return time.Duration(n.Info.Int("uptime_in_seconds")) * time.Second }
	return fmt.Sprintf("two running nodes have the ID %.8s, and clients and replicas can go to either: %s started %v ago, and %s started %v ago",
		t.Member.ID, t.Member.Addr, age(t.Member), t.Other.Addr, age(t.Other))
}

// Remedy says how to get rid of the copy.
func (t Twin) Remedy() string { return advice.StopTwin(t.Member.Addr, t.Other.Addr) }

// Twins asks at each further address under which a node knows a member. It sends nothing if all nodes agree.
//
// Each ping of a twin changes the address at its receiver, and drops their link. The next ping of the member changes it back,
// often within milliseconds. So Twins watches the nodes in `unlinked`, which lack a link, until the timeout.
func (s *Surveyor) Twins(ctx context.Context, c *Cluster, unlinked []*Node, timeout time.Duration) (twins []Twin) {
	const watched, interval = 4, 20 * time.Millisecond
	end, asked := time.Now().Add(timeout), map[[2]string]bool{}
	for observers := c.Up(); ; {
		var suspects []Twin
		for _, n := range c.Up() {
			for _, addr := range otherAddrs(n, observers) {
				if key := [2]string{n.ID, addr}; !asked[key] {
					asked[key] = true
					suspects = append(suspects, Twin{n, &Node{Addr: addr}})
				}
			}
		}
		twins = s.confirm(ctx, suspects, timeout)
		if len(twins) > 0 || len(unlinked) == 0 || time.Now().After(end) || sleep.For(ctx, interval) != nil {
			return twins
		}
		observers = nil
		for _, n := range unlinked[:min(len(unlinked), watched)] {
			reply, _ := n.Within(timeout).Do(ctx, "CLUSTER", "NODES") // a node that fails shows no address
			if view, self, err := ParseView(reply.Text); err == nil {
				observers = append(observers, &Node{Entry: self, View: view})
			}
		}
	}
}

// confirm returns the suspects at whose other address another process has the member's ID.
func (s *Surveyor) confirm(ctx context.Context, suspects []Twin, timeout time.Duration) []Twin {
	_ = retry.Each(suspects, func(i int, t Twin) error {
		suspects[i].Other = nil
		other, err := Ask(ctx, s.Pool.Peer(s.Translate(t.Other.Addr), t.Member.ID).Within(timeout))
		if err != nil || other.Info["run_id"] == t.Member.Info["run_id"] {
			return nil
		}
		// The member must still run. Otherwise it has merely restarted at the other address.
		if now, err := t.Member.Refresh(ctx, false); err == nil && now.Info["run_id"] == t.Member.Info["run_id"] {
			other.Addr, suspects[i].Other = t.Other.Addr, other
		}
		return nil
	})
	return slices.DeleteFunc(suspects, func(t Twin) bool { return t.Other == nil })
}

// otherAddrs returns the addresses besides its own at which the observers call n.
func otherAddrs(n *Node, observers []*Node) (addrs []string) {
	for _, other := range observers {
		if e := other.View[n.ID]; e != nil && e.IP != "" && other.ID != n.ID {
			addrs = append(addrs, e.addr())
		}
		if host := other.Info["master_host"]; other.MasterID == n.ID && host != "" && !other.follows(n) {
			addrs = append(addrs, net.JoinHostPort(host, other.Info["master_port"]))
		}
	}
	return slices.DeleteFunc(addrs, func(addr string) bool { return slices.Contains(n.Addrs(), addr) })
}

// Misannounced returns the nodes whose cluster-announce-ip leads neither this process nor the other nodes to them. Such a
// node has answered only because it is a seed, or is known from an earlier survey.
func (s *Surveyor) Misannounced(ctx context.Context, c *Cluster, timeout time.Duration) []*Node {
	return c.Where(func(n *Node) bool {
		host, _, _ := net.SplitHostPort(n.Addr)
		lost := func(other *Node) bool {
			e := other.View[n.ID]
			return other != n && e != nil && e.IP == n.IP && (!e.Connected || e.Has("fail?") || e.Has("fail"))
		}
		if !n.Up() || n.IP == "" || n.IP == host || !slices.ContainsFunc(c.Nodes, lost) {
			return false
		}
		if announced, _ := n.Setting(ctx, "cluster-announce-ip"); announced != n.IP {
			return false
		}
		_, err := Ask(ctx, s.Pool.Peer(s.Translate(n.addr()), n.ID).Within(timeout))
		return err != nil && ctx.Err() == nil
	})
}
