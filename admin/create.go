package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/layout"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Create plans to join empty nodes into a cluster. Each master gets the given number of replicas, and any remaining nodes
// become extra replicas. Where possible, each shard is spread over hosts and zones: see [Options.Locate]. Create returns
// [ErrNotEmpty] if a node has keys or belongs to another cluster.
//
// To resume, pass the same addresses in the same order. If Options.Addrs was empty, the Admin then operates the new
// cluster.
func (a *Admin) Create(ctx context.Context, addrs []string, replicas int) (*Plan, error) {
	d, err := a.design(ctx, addrs, replicas)
	if err != nil {
		return nil, failed("create", err)
	}
	// If the caller's Admin has seed addresses, they may belong to another cluster. Leave that Admin unchanged, and
	// build the new cluster with a second Admin.
	if s := a.surveyor; len(s.Seeds) > 0 {
		a = &Admin{opts: a.opts, strayless: a.strayless, surveyor: &survey.Surveyor{Pool: s.Pool, Translate: s.Translate, Patience: s.Patience}}
	}
	p := &Plan{Operation: "create", admin: a, locked: func(context.Context) ([]*survey.Node, error) { return d.nodes, nil }}
	d.describe(p)
	p.foreseeOpenNodes(ctx, d.nodes, d.nodes)
	p.do("assign slots", func(ctx context.Context) error {
		return retry.Do(ctx, a.opts.Patience, func() error { return d.assign(ctx) })
	})
	p.do("introduce the nodes", func(ctx context.Context) error { return member.Introduce(ctx, d.nodes, a.opts.Patience) })
	p.do("attach replicas", func(ctx context.Context) error {
		a.surveyor.Remember(d.nodes)
		return member.Replicate(ctx, a.surveyor, d.replicaOf)
	})
	p.awaitReady()
	p.do("wait for the links", func(ctx context.Context) error { return member.AwaitLinks(ctx, a.surveyor) })
	return p, nil
}

// A design describes the cluster that Create will build: the role and the slots of each node.
type design struct {
	nodes     []*survey.Node
	shards    [][]int                    // indexes into nodes, master first
	slots     map[string][]slotmap.Range // by the ID of the master
	replicaOf map[string]survey.Shard    // for each replica ID, the shard that it replicates
}

func (a *Admin) design(ctx context.Context, addrs []string, replicas int) (*design, error) {
	if replicas < 0 || replicas >= len(addrs) || len(addrs) > hashtag.Slots {
		return nil, fmt.Errorf("%d nodes cannot form a cluster with %d replicas for each master", len(addrs), replicas)
	}
	d := &design{nodes: make([]*survey.Node, len(addrs)), slots: map[string][]slotmap.Range{}, replicaOf: map[string]survey.Shard{}}
	err := retry.Each(addrs, func(i int, addr string) (err error) {
		d.nodes[i], err = member.Contact(ctx, a.surveyor, addr)
		return err
	})
	if err != nil {
		return nil, err
	}
	var places []layout.Place
	for i, n := range d.nodes {
		if first := slices.IndexFunc(d.nodes, func(other *survey.Node) bool { return other.ID == n.ID }); first < i {
			return nil, fmt.Errorf("%s and %s are the same node", addrs[first], addrs[i])
		}
		places = append(places, a.place(n))
	}
	d.shards = layout.Shards(places, len(addrs)/(replicas+1))
	for i, shard := range d.shards {
		master := d.nodes[shard[0]].ID
		d.slots[master] = []slotmap.Range{layout.EvenRange(i, len(d.shards))}
		for _, replica := range shard[1:] {
			d.replicaOf[d.nodes[replica].ID] = survey.Shard{master}
		}
	}
	return d, d.check(d.nodes)
}

// check verifies that every node fits the planned cluster d. A node may already be configured, because an
// earlier Create was interrupted. Such a node is accepted if its configuration matches d.
func (d *design) check(nodes []*survey.Node) error {
	return retry.Each(nodes, func(_ int, n *survey.Node) error {
		if !n.IsMaster() && !slices.Contains(d.replicaOf[n.ID], n.MasterID) {
			return retry.Finalf("%v is %w: it is a replica of %.8s", n, ErrNotEmpty, n.MasterID)
		}
		return member.CheckNew(n, nodes, d.slots[n.ID])
	})
}

func (d *design) describe(p *Plan) {
	for _, shard := range d.shards {
		master := d.nodes[shard[0]]
		p.step("make %v the master of slots %s", master, slotset.Format(d.slots[master.ID]))
		for _, i := range shard[1:] {
			p.describeReplica(d.nodes[i], master)
		}
	}
	p.warnOfMixedServers(d.nodes)
	if len(d.shards) < 3 {
		p.warn("a cluster with fewer than 3 masters cannot replace a failed master by itself")
	}
}

func (d *design) assign(ctx context.Context) error {
	nodes, err := member.AskAgain(ctx, d.nodes)
	if err != nil {
		return err
	}
	if err := d.check(nodes); err != nil {
		return err
	}
	return retry.Each(nodes, func(i int, n *survey.Node) error { return member.Assign(ctx, n, d.epoch(i), d.slots[n.ID]) })
}

// epoch returns the first config epoch of node i. On Valkey, masters get the higher ones: [member.AvoidCollision] says why.
//
// On Redis, replicas do. A replica of Redis 6.2 restarts with the epoch of its master. If that is the highest one, a takeover
// does not raise it, and the other nodes ignore the new master (redis/redis#10798).
func (d *design) epoch(i int) int {
	onValkey := slices.ContainsFunc(d.nodes, func(n *survey.Node) bool { return n.Info.IsValkey() })
	if _, isMaster := d.slots[d.nodes[i].ID]; isMaster == onValkey {
		return len(d.nodes) + i + 1
	}
	return i + 1
}

func (p *Plan) describeReplica(replica, master *survey.Node) {
	p.step("make %v a replica of %v", replica, master)
	if shared := p.admin.sharedPlace(replica, master); shared != "" {
		p.warn("replica %v and its master share the %s", replica, shared)
	}
}

// sharedPlace names the host or the zone that two nodes share. It returns "" if they share neither.
func (a *Admin) sharedPlace(n, other *survey.Node) string {
	switch here, there := a.place(n), a.place(other); {
	case here.Host == there.Host:
		return "host " + here.Host
	case here.Zone == there.Zone && here.Zone != "":
		return "zone " + here.Zone
	}
	return ""
}

func (p *Plan) awaitReady() {
	p.step("wait until all nodes agree")
	p.do("wait for agreement", func(ctx context.Context) error { return member.AwaitReady(ctx, p.admin.surveyor) })
}
