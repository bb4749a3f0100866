package topology

import (
	"context"
	"errors"
	"fmt"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/slotmap"
)

// An eitherSource has a seed that may be a node of a cluster or a plain server. Each load finds out which.
type eitherSource struct {
	*clusterSource
	plain *plainSource
}

// isPlain reports whether the slot map stands for the one address of a plain server.
func isPlain(slots *slotmap.Map) bool {
	nodes := slots.Nodes()
	return len(nodes) == 1 && nodes[0].ID == ""
}

func (e eitherSource) behind(slots *slotmap.Map) source {
	if isPlain(slots) {
		return e.plain
	}
	return e.clusterSource
}

func (e eitherSource) rules(slots *slotmap.Map) Rules {
	if slots == nil && e.prefersPlain {
		return Rules{Undecided: true, NeverWaits: e.opts.NoStandaloneWait}
	}
	rules := e.behind(slots).rules(slots)
	rules.FixedMap = false // MOVED shows that the server has joined a cluster
	if !e.prefersPlain {   // a plain server only stands in for a cluster
		rules.Slots, rules.NeverWaits = true, false
	}
	return rules
}

func (e eitherSource) check(ctx context.Context, known *slotmap.Map, master string, replicas []string) {
	e.behind(known).check(ctx, known, master, replicas)
}
func (e eitherSource) foundReplica() { e.behind(e.known.Load()).foundReplica() }

// isStandalone reports whether err, the reply to a CLUSTER command, proves that cluster mode is disabled.
func isStandalone(err error) bool {
	return err != nil && errtext.NoClusterMode(err.Error())
}

// acceptsStandalone reports whether the client may use the server at addr, which has no cluster mode.
//   - The server must be the only seed. Several standalone servers would each hold different keys.
//   - The client must not know a cluster yet. A standalone server never replaces a cluster.
func (c *clusterSource) acceptsStandalone(addr string) bool {
	if !c.allowsPlain || len(c.opts.Seeds) != 1 || c.opts.Seeds[0] != addr {
		return false
	}
	known := c.known.Load().Nodes()
	return len(known) == 0 || c.loadedPlain.Load() || (len(known) == 1 && known[0].Addr == addr)
}

// withoutSlots handles the server at addr after it has refused CLUSTER SLOTS for good.
//
// Each product has its own words for a missing cluster mode, and an ACL may hide the command. So the words do not
// decide, but the mode that HELLO reports.
func (c *clusterSource) withoutSlots(ctx context.Context, addr string, refusal error) (*slotmap.Map, error) {
	mode := "standalone"
	if !isStandalone(refusal) {
		hello, err := c.queryAny(ctx, addr, "hello")
		if c.mayAnswerLater(err) {
			return nil, fmt.Errorf("%s: %w", addr, err)
		}
		mode = textOf(hello, "mode")
	}
	switch {
	case mode == "sentinel":
		return nil, fmt.Errorf("%s: %w: %w", addr, errSentinel, refusal)
	case mode != "cluster" && c.acceptsStandalone(addr):
		return oneShard(addr)
	case mode == "standalone":
		return nil, fmt.Errorf("%s: not a cluster node, so it needs %s and must be the only address: %w", addr, c.opts.StandaloneAdvice, refusal)
	default:
		return nil, fmt.Errorf("%s: %w", addr, refusal)
	}
}

var errSentinel = errors.New("this is a Sentinel: use NewFailoverClient, or set MasterName in the options of NewUniversalClient")
