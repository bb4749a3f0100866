package admin

import (
	"context"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// foreseeOpenNodes finds the receivers that serve clients without a password, although one of the sources of their keys does not.
func (p *Plan) foreseeOpenNodes(ctx context.Context, sources, receivers []*survey.Node) {
	pool := p.admin.surveyor.Pool
	open := member.Open(ctx, pool, receivers)
	if len(open) == 0 {
		return
	}
	if closed := member.Closed(ctx, pool, sources); len(closed) > 0 {
		p.foresee("no-password", "anybody could read the keys at %s, because only other nodes such as %v ask for a login: set the same requirepass or ACL users on all nodes",
			some(open), closed[0])
	}
}

func (p *Plan) foreseeOpenTargets(ctx context.Context, c *survey.Cluster, transfers []move.Transfer) {
	var sources, receivers []*survey.Node
	for _, t := range transfers {
		if !slices.Contains(sources, t.From) {
			sources = append(sources, t.From)
		}
		if !slices.Contains(receivers, t.To) {
			receivers = append(append(receivers, t.To), c.Replicas(t.To)...)
		}
	}
	p.foreseeOpenNodes(ctx, sources, receivers)
}
