package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/keycopy"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// maxLag is the threshold for the replication lag, in bytes. Health warns about replicas that are further behind.
const maxLag = 16 << 20

// An examination collects the Findings of one health check.
type examination struct {
	admin    *Admin
	cluster  *survey.Cluster
	findings []Finding
}

// remedies maps the code of a Finding to advice for the operator.
var remedies = map[string]string{
	"cluster-down":       "bring back the masters that are missing, or run Fix",
	"uncovered":          "run Fix",
	"disagreement":       "run Fix if it lasts longer than cluster-node-timeout",
	"open-slot":          "run Fix, unless an operation is moving these slots",
	"stray-keys":         "run Fix",
	"unfinished-restore": "keep clients away, and run Restore again unless it is running",
	"master-down":        "start the node; if it cannot start and no replica takes over, run ForceFailover for a replica",
	"master-unreachable": "check the way from here: the network, Options.Translate and Options.TLSConfig; if the node has just stopped, the cluster notices it within cluster-node-timeout",
	"unreachable":        "start the node, or run RemoveNode; if it is running, check Options.Translate, the certificates and the credentials",
	"suspected":          "check the network between the nodes, and SLOWLOG GET at the node",
	"not-joined":         "run AddNode or RemoveNode again",
	"no-slots":           "run Rebalance, or RemoveNode",
	"no-replica":         "run AddNode with a new node as a replica of this master",
	"same-place":         "run AddNode with a replica in another place",
	"replica-link":       "wait for the synchronization, or check masteruser, masterauth and the log of the replica",
	"replica-lag":        "check the load and the network of the replica",
	"memory":             "raise maxmemory, or run AddNode and Rebalance",
	"persistence":        "check the disk and the log of the node",
	"link":               "open the bus ports in both directions; if an address has changed, send CLUSTER MEET",
	"mixed-versions":     "finish the upgrade: replicas first, then Failover",
}

func (e *examination) add(severity Severity, code, text string, slots []uint16, nodes ...*survey.Node) {
	f := Finding{Severity: severity, Code: code, Text: text, Remedy: remedies[code], Slots: slotset.Ranges(slots)}
	for _, n := range nodes {
		f.Nodes = append(f.Nodes, n.ID)
	}
	e.findings = append(e.findings, f)
}

// warn adds a warning whose text begins with the name of n.
func (e *examination) warn(code string, n *survey.Node, format string, args ...any) {
	e.add(Warning, code, n.String()+" "+fmt.Sprintf(format, args...), nil, n)
}

// some abbreviates a list of nodes for a message: it names the first node and says how many others there are.
func some(nodes []*survey.Node) string {
	if len(nodes) == 1 {
		return nodes[0].String()
	}
	return fmt.Sprintf("%v and %d more", nodes[0], len(nodes)-1)
}

func (e *examination) checkSlots() {
	c := e.cluster
	if down := c.Where(func(n *survey.Node) bool { return n.Up() && n.Info["cluster_state"] != "ok" }); len(down) > 0 {
		e.add(Critical, "cluster-down", "the cluster is down at "+some(down), nil, down...)
	}
	if slots := c.SlotsOf(nil); len(slots) > 0 {
		e.add(Critical, "uncovered", "no master claims "+slotset.Describe(slots), slots)
	}
	if slots := c.Open(); len(slots) > 0 {
		at := c.Where(func(n *survey.Node) bool { return n.IsMaster() && len(n.Migrating)+len(n.Importing) > 0 })
		e.add(Warning, "open-slot", fmt.Sprintf("the move of %s is not finished at %s", slotset.Describe(slots), some(at)), slots, at...)
	}
	var disputed []uint16
	var dissenters []*survey.Node
	for _, n := range c.Up() {
		if slots := c.Disputed(n); len(slots) > 0 {
			disputed, dissenters = slotset.Expand(slotset.Ranges(append(disputed, slots...))), append(dissenters, n)
		}
	}
	if len(disputed) > 0 {
		text := fmt.Sprintf("the owner of %s is wrong at %s", slotset.Describe(disputed), some(dissenters))
		e.add(Warning, "disagreement", text, disputed, dissenters...)
	}
}

func (e *examination) checkNode(n *survey.Node) {
	c := e.cluster
	fail, pfail := c.Flagged(n, "fail"), c.Flagged(n, "fail?")
	flags := fmt.Sprintf("FAIL at %d nodes and PFAIL at %d", fail, pfail)
	switch {
	case n.Err != nil:
		e.checkSilent(n, flags)
	case n.Alone():
		e.warn("not-joined", n, "is listed by the cluster, but knows no other node")
	case n.IsMaster():
		e.checkMaster(n)
	case !n.Info.Synced():
		e.warn("replica-link", n, "is not connected to its master")
	case lag(c, n) > maxLag:
		e.warn("replica-lag", n, "is %d bytes behind its master", lag(c, n))
	}
	if n.Err == nil && fail+pfail > 0 {
		e.warn("suspected", n, "answers, but is marked as %s", flags)
	}
	if n.Info["rdb_last_bgsave_status"] == "err" || n.Info["aof_last_write_status"] == "err" {
		e.warn("persistence", n, "could not write its data to disk")
	}
}

// checkSilent reports a node that does not answer. Only the other nodes can tell whether it is down.
func (e *examination) checkSilent(n *survey.Node, flags string) {
	c := e.cluster
	if link.Refused(n.Err, "BUSY ") {
		defer e.setRemedy("send SCRIPT KILL or FUNCTION KILL to the node; if the script has written, run ForceFailover for a replica")
	}
	switch slots, failed := c.SlotsOf(n), c.Failed(n); {
	case !failed && link.Rejected(n.Err):
		e.warn("unreachable", n, "is running, but cannot be asked from here: %v", n.Err)
		e.setRemedy("check Options.Username, Options.Password, the permissions and the certificates")
	case len(slots) > 0 && failed:
		e.add(Critical, "master-down", fmt.Sprintf("master %v of %s does not answer (%s): %v", n, slotset.Describe(slots), flags, n.Err), slots, n)
	case len(slots) > 0:
		text := fmt.Sprintf("master %v of %s does not answer here, but the cluster does not consider it failed (%s): %v", n, slotset.Describe(slots), flags, n.Err)
		e.add(Critical, "master-unreachable", text, slots, n)
	case member.CheckStranded(c, n) != nil:
		e.add(Critical, "stranded-keys", fmt.Sprintf("%v does not answer and has no slots, but its replica has keys", n), nil, n)
		e.setRemedy(member.AdviseTakeover(c, n))
	default:
		e.warn("unreachable", n, "does not answer (%s): %v", flags, n.Err)
	}
}

// setRemedy replaces the remedy of the last finding.
func (e *examination) setRemedy(text string) { e.findings[len(e.findings)-1].Remedy = text }

// strayInterval is how long Health trusts a search that found no stray keys. A search costs a command for each slot,
// which would distort the metrics if a monitor caused it every few seconds.
const strayInterval = time.Minute

// checkKeys looks for an unfinished restore and for stray keys. It ignores errors: a node that fails has a finding of
// its own, and a user for monitoring may lack the permissions.
func (e *examination) checkKeys(ctx context.Context) {
	if keycopy.Unfinished(ctx, e.cluster) {
		e.add(Critical, "unfinished-restore", "a restore has not finished, so the cluster has only a part of the keys", nil)
	}
	masters := e.cluster.Masters()
	strays := make([]int64, len(masters))
	_ = retry.Each(masters, func(i int, n *survey.Node) error {
		if at, ok := e.admin.strayless.Load(n.ID); n.Info.Keys() == 0 || ok && time.Since(at.(time.Time)) < strayInterval {
			return nil
		}
		count, err := move.CountStrays(ctx, n)
		if count > 0 {
			// The count is wrong if the node has got slots since the survey.
			if now, err := n.Again(ctx); err == nil && !now.Busy() && slices.Equal(now.Slots, n.Slots) && maps.Equal(now.Importing, n.Importing) {
				strays[i] = count
			}
		} else if err == nil || link.Unavailable(err) {
			e.admin.strayless.Store(n.ID, time.Now())
		}
		return nil
	})
	for i, n := range masters {
		if strays[i] > 0 {
			e.warn("stray-keys", n, "has %d keys in slots that it does not own, so clients cannot see them", strays[i])
		}
	}
}

func (e *examination) checkMaster(n *survey.Node) {
	replicas := e.cluster.Replicas(n)
	switch {
	case len(n.Slots) == 0:
		e.warn("no-slots", n, "is a master without slots")
	case len(replicas) == 0:
		e.warn("no-replica", n, "has no replica")
	case !slices.ContainsFunc(replicas, func(r *survey.Node) bool { return e.admin.sharedPlace(n, r) == "" }):
		e.warn("same-place", n, "shares the %s with its replicas", e.admin.sharedPlace(n, replicas[0]))
	}
	if n.Info.FreeMemory() == 0 && n.Info["maxmemory_policy"] == "noeviction" {
		e.warn("memory", n, "uses more than 90 %% of its maxmemory, and will refuse writes at 100 %%")
	}
}

func (e *examination) checkVersions() {
	if servers := serversOf(e.cluster.Up()); len(servers) > 1 {
		e.add(Warning, "mixed-versions", "the nodes run "+strings.Join(servers, ", "), nil)
	}
}

// checkLinks reports missing cluster bus links between reachable nodes. Each pair of nodes needs one link in each
// direction.
func (e *examination) checkLinks(ctx context.Context) {
	up := e.cluster.Up()
	missing := make([][]*survey.Node, len(up))
	_ = retry.Each(up, func(i int, n *survey.Node) error {
		links, err := n.Do(ctx, "CLUSTER", "LINKS") // if the node lacks CLUSTER LINKS, only outbound links are checked
		inbound := map[string]bool{}
		for _, l := range links.List {
			if l.Field("direction").Text == "from" {
				inbound[l.Field("node").Text] = true
			}
		}
		for _, other := range up {
			if entry := n.View[other.ID]; other != n && (entry == nil || !entry.Connected || err == nil && !inbound[other.ID]) {
				missing[i] = append(missing[i], other)
			}
		}
		return nil
	})
	for i, n := range up {
		if len(missing[i]) > 0 {
			e.warn("link", n, "lacks a link to or from %s", some(missing[i]))
		}
	}
}
