package admin

import (
	"context"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// reconnecting has the codes whose remedy destroys nothing by itself, but can let a listed node reach a master. The other
// remedies that need the list are about a listed node, so they always point to it.
var reconnecting = []string{"users", "new-address", "wrong-address", "duplicate-id", "mixed-versions", "link", "suspected", "disagreement", "chained-replica"}

// listCopies returns Health.Copies, and lets the remedies point to it. Without a remedy that can destroy a copy, it returns "".
// It must follow all checks.
func (e *examination) listCopies(ctx context.Context) string {
	nodes := e.cluster.Copies(e.differing...)
	if len(nodes) == 0 {
		return ""
	}
	for i, f := range e.findings {
		if slices.Contains(reconnecting, f.Code) {
			e.findings[i].Remedy = advice.AfterCopies(f.Remedy)
		}
	}
	if !slices.ContainsFunc(e.findings, func(f Finding) bool { return advice.NeedsList(f.Remedy) }) {
		return ""
	}
	copies := make([]advice.Copy, len(nodes))
	_ = retry.Each(nodes, func(i int, n *survey.Node) error {
		copies[i] = e.describeCopy(ctx, n)
		return nil
	})
	return advice.List(copies)
}

func (e *examination) describeCopy(ctx context.Context, n *survey.Node) advice.Copy {
	c := e.cluster
	listed := advice.Copy{Node: n, Running: n.Running(), MayHang: c.MayHang(n), Loading: n.Loading()}
	if slices.Contains(c.Owner[:], n) {
		listed.Serves = n.Err == nil || !c.Failed(n)
	} else {
		listed.Replaced = n.IsMaster()
	}
	if c.MayBeCutOff() && listed.MayHang { // even a replica may have become a master
		listed.Serves = true
	}
	if master := c.ByID[n.MasterID]; master.Up() {
		listed.MasterUptime = time.Duration(max(1, master.Info.Int("uptime_in_seconds"))) * time.Second
	}
	if e.isAdministrator(n) {
		listed.Files = n.DataFiles(ctx)
	}
	return listed
}
