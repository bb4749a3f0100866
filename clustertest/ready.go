package clustertest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

const (
	// settleTimeout limits how long a method waits for a change to spread over the cluster bus. Cluster.spread adds
	// the node timeout to this limit.
	settleTimeout = time.Minute
	maxPollPause  = 20 * time.Millisecond
)

// WaitReady waits until the cluster works. With [Config.Elect], the nodes need time to react to Kill, Restart and
// Heal, so call WaitReady after these methods.
//
// WaitReady ignores nodes that are down, paused, or not part of a cluster. The remaining nodes must meet these
// conditions:
//
//   - Each node reports cluster_state:ok, and does not suspect that one of the others has failed.
//   - The nodes agree on roles and slots, and together they serve every slot.
//   - Each replica follows its master and appears in CLUSTER SLOTS.
//
// If ctx ends first, the error says which condition is not met.
//
// When WaitReady returns, a replica may still lack the latest writes. Use the WAIT command to wait for them.
func (c *Cluster) WaitReady(ctx context.Context) error {
	return c.poll(ctx, "the cluster is ready", func() error { return c.checkReady(ctx) })
}

// poll waits until the function `check` returns nil.
func (c *Cluster) poll(ctx context.Context, what string, check func() error) error {
	problem := errors.New("a node does not answer")
	for pause := time.Millisecond; !c.isClosed(); pause = min(2*pause, maxPollPause) {
		result := check()
		if ctx.Err() != nil { // Do not trust the result after ctx has ended, because the check may then have skipped some nodes.
			return fmt.Errorf("clustertest: wait until %s: %v: %w", what, problem, ctx.Err())
		}
		if problem = result; problem == nil {
			return nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("clustertest: wait until %s: the cluster is closed", what)
}

// A selfReport is what a node says about itself.
type selfReport struct {
	known int // number of nodes that this node knows
	node  view.Node
	slots *view.SlotSet
}

// inspect calls f with the node's view of the cluster. It skips a node that is down or paused. It also skips a node
// that has no slots and knows no other node.
func (m *member) inspect(ctx context.Context, f func(v *view.View, linked bool)) {
	if node, err := m.running(); err == nil {
		_ = node.Inspect(ctx, func(v *view.View, linked bool) {
			if v.Len() > 1 || v.Assigned() > 0 {
				f(v, linked)
			}
		})
	}
}

func (c *Cluster) checkReady(ctx context.Context) (problem error) {
	reports := map[string]selfReport{}
	for _, m := range c.members {
		m.inspect(ctx, func(v *view.View, _ bool) {
			reports[v.MyID()] = selfReport{v.Len(), *v.Myself(), v.SlotsOf(v.Myself())}
		})
	}
	if len(reports) == 0 {
		return errors.New("no node is up")
	}
	for _, m := range c.members {
		m.inspect(ctx, func(v *view.View, linked bool) { problem = c.checkView(v, linked, reports) })
		if problem != nil {
			return fmt.Errorf("%s %w", m.addr, problem)
		}
	}
	return nil
}

func (c *Cluster) checkView(v *view.View, linked bool, reports map[string]selfReport) error {
	if v.State() != view.OK {
		return errors.New("reports cluster_state:fail")
	}
	if v.Myself().IsReplica() && !linked {
		return errors.New("has no link to its master")
	}
	for _, n := range v.Nodes() {
		addr := addrOf(n)
		_, foreign := c.member(addr)
		switch r, live := reports[n.ID]; {
		case n.Handshake:
			return fmt.Errorf("is in a handshake with %s", addr)
		case !live && n.Slots() > 0 && foreign == nil:
			return fmt.Errorf("sends clients to %s, which is down or paused", addr)
		case !live:
		case n.Fail || n.PFail || (!n.Connected && n != v.Myself()):
			return fmt.Errorf("has no contact with %s", addr)
		case n.MasterID != r.node.MasterID || !v.Agrees(n, r.slots),
			n.IsReplica() && n.Offset == 0, n.IsMaster() && n.ConfigEpoch < r.node.ConfigEpoch:
			return fmt.Errorf("has outdated information about %s", addr)
		case v.Len() < r.known:
			return fmt.Errorf("knows fewer nodes than %s", addr)
		}
	}
	return nil
}

func addrOf(n *view.Node) string { return fmt.Sprintf("%s:%d", n.IP, n.Port) }

// spread waits until the other nodes have learned of a change on the node `from`. It skips nodes that cannot receive
// messages from that node.
//
// The callback `knows` reports whether a node has learned of the change. It gets that node's view of the cluster (v),
// and the entry that describes `from` in this view (n).
func (c *Cluster) spread(ctx context.Context, from *member, knows func(v *view.View, n *view.Node) bool) error {
	if !c.cfg.Elect {
		c.gossip()
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.NodeTimeout+settleTimeout)
	defer cancel()
	return c.poll(ctx, "the nodes know the change at "+from.addr, func() (problem error) {
		var source view.Node
		from.inspect(ctx, func(v *view.View, _ bool) { source = *v.Myself() })
		for _, m := range c.members {
			if !c.canHear(m, from) {
				continue
			}
			m.inspect(ctx, func(v *view.View, _ bool) {
				if n, ok := v.Node(source.ID); ok && (n.ConfigEpoch < source.ConfigEpoch || !knows(v, n)) {
					problem = fmt.Errorf("%s does not know it", m.addr)
				}
			})
		}
		return problem
	})
}

// spreadOwner waits until the nodes know the new owner of the slot. It skips nodes that the owner cannot reach.
func (c *Cluster) spreadOwner(ctx context.Context, slot uint16, owner *member) error {
	return c.spread(ctx, owner, func(v *view.View, n *view.Node) bool { return v.Owner(slot) == n || v.Importing(slot) != nil })
}
