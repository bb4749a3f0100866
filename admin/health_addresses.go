package admin

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// checkLinks reports running nodes that do not reach each other on the cluster bus, and the causes that it can see.
func (e *examination) checkLinks(ctx context.Context) {
	c := e.cluster
	up, missingLinks := c.Up(), member.MissingLinks(ctx, c)
	var unlinked []*survey.Node
	for i, missing := range missingLinks {
		if len(missing) > 0 {
			unlinked = append(unlinked, up[i])
		}
	}
	for _, twin := range e.admin.surveyor.Twins(ctx, c, unlinked, e.admin.probeTimeout()) {
		e.add(Critical, "duplicate-id", twin.String(), c.SlotsOf(twin.Member), twin.Member)
		e.setRemedy(twin.Remedy())
		e.misaddressed = append(e.misaddressed, twin.Member)
	}
	for _, n := range e.admin.surveyor.Misannounced(ctx, c, e.admin.probeTimeout()) {
		severity, text, slots := Warning, describeMisannounced(n), c.SlotsOf(n)
		if len(slots) > 0 && n.Hostname == "" { // with a host name, clients may have another way
			severity, text = Critical, fmt.Sprintf("%s, so clients cannot reach %s", text, slotset.Describe(slots))
		}
		e.add(severity, "wrong-address", text, slots, n)
		e.setRemedy(adviseMisannounced(n))
		e.misaddressed = append(e.misaddressed, n)
	}
	relocations, _ := member.Relocations(ctx, c) // a node that fails has a finding of its own
	for _, r := range relocations {
		if !slices.Contains(e.misaddressed, r.Node) {
			e.warn("new-address", r.Node, "has a new address, which is unknown at %s", some(r.Unaware))
		}
	}
	for _, n := range member.Misled(ctx, c) {
		if !slices.Contains(e.misaddressed, c.ByID[n.MasterID]) {
			e.warn("new-address", n, "still calls its master at the old address %s", n.Info["master_host"])
		}
	}
	for i, missing := range missingLinks {
		missing = slices.DeleteFunc(missing, func(n *survey.Node) bool { return slices.Contains(e.misaddressed, n) })
		if len(missing) > 0 && !slices.Contains(e.misaddressed, up[i]) {
			e.warn("link", up[i], "lacks a link to or from %s", some(missing))
		}
	}
}

func describeMisannounced(n *survey.Node) string {
	return fmt.Sprintf("%v has the cluster-announce-ip %s, at which neither the other nodes nor this machine reach it", n, n.IP)
}

func adviseMisannounced(n *survey.Node) string {
	host, port, _ := net.SplitHostPort(n.Addr)
	if net.ParseIP(host) == nil || port != fmt.Sprint(n.Port) { // a name or a tunnel says nothing about the right address
		host = ""
	}
	return advice.Announce(host)
}

// checkIdentities refuses to change slots while two nodes have one ID, because either of them could get the keys.
func (p *Plan) checkIdentities(ctx context.Context, c *survey.Cluster) error {
	if twins := p.admin.surveyor.Twins(ctx, c, nil, p.admin.probeTimeout()); len(twins) > 0 {
		return fmt.Errorf("%v: %s", twins[0], twins[0].Remedy())
	}
	return nil
}
