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
var reconnecting = []string{"users", "new-address", "mixed-versions", "link", "suspected", "disagreement", "chained-replica"}

// listCopies returns Health.Copies, and lets the remedies point to it. It must follow all checks.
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
	copies := make([]advice.Copy, len(nodes))
	_ = retry.Each(nodes, func(i int, n *survey.Node) error {
		copies[i] = e.describeCopy(ctx, n)
		return nil
	})
	return advice.List(copies)
}

func (e *examination) describeCopy(ctx context.Context, n *survey.Node) advice.Copy {
	c := e.cluster
	listed := advice.Copy{Node: n, Answers: n.Err == nil, Loading: n.Loading()}
	if slices.Contains(c.Owner[:], n) {
		listed.Serves = listed.Answers || !c.Failed(n)
	}
	if master := c.ByID[n.MasterID]; master.Up() {
		listed.MasterUptime = time.Duration(max(1, master.Info.Int("uptime_in_seconds"))) * time.Second
	}
	// A user for monitoring may run neither ACL LIST nor CONFIG GET, and would only get one more entry in ACL LOG.
	if e.users[n]["default"] != "" {
		listed.Files = n.DataFiles(ctx)
	}
	return listed
}
