package topology

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A client that prefers a plain server has one address, and may be unable to reach any other. A slot map from there does not
// prove the opposite: Envoy passes on that of the nodes behind it, and a tunnel hides the address that a node announces. So
// the client leaves the seed only if the seed cannot serve all keys.

// viewFromSeed returns the slot map to use, after the seed has sent `reply`, which parses as `slots`. So the
// elements of the reply have the expected types.
func (c *clusterSource) viewFromSeed(ctx context.Context, reply []any, slots *slotmap.Map) (*slotmap.Map, error) {
	seed, known := c.opts.Seeds[0], c.known.Load()
	isFirst := known == nil || c.loadedPlain.Load()
	if isFirst {
		plain, err := c.ignoresSlots(ctx, reply)
		if err != nil {
			return nil, err
		}
		if plain {
			return oneShard(seed)
		}
	}
	if !c.isAliasOfOnlyMaster(slots) || (isFirst && c.leadsToSeveralNodes(ctx, slots)) {
		return slots, nil
	}
	// After a MOVED or a failover, the client returns only if the announced address fails and the ID proves the seed right.
	hasLeft := slices.ContainsFunc(known.Shards(), func(s slotmap.Shard) bool { return s.Master.Addr != seed })
	if hasLeft && (c.idAtSeed() == "" || c.opts.Available(slots.Shards()[0].Master.Addr)) {
		return slots, nil
	}
	endpoint, err := nodeEntry(seed)
	if err != nil {
		return nil, err
	}
	for _, entry := range reply {
		copy(entry.([]any)[2].([]any), endpoint)
	}
	return c.parseSlots(reply, seed)
}

// ignoresSlots reports whether the seed accepts keys of several slots in one command. HELLO cannot tell: Dragonfly calls its
// mode "cluster" without enforcing slots, and a proxy may call itself standalone and enforce them. If an ACL denies the
// test, the seed counts as a node of a cluster.
func (c *clusterSource) ignoresSlots(ctx context.Context, reply []any) (bool, error) {
	// The keys cover each range of slots, because a service may accept any slots of one shard, and its shards may share an address.
	args := []any{"exists", "slotmesh:a", "slotmesh:b"} // in two slots
	for _, entry := range reply {
		first := entry.([]any)[0].(int64)
		args = append(args, "slotmesh:{"+hashtag.ForSlot(uint16(first))+"}")
	}
	err := c.opts.Query(ctx, c.opts.Seeds[0], redis.NewCmd(ctx, args...))
	if err == nil {
		return true, nil
	}
	code, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "ERR "), " ")
	switch {
	case code == "CROSSSLOT", code == "MOVED", code == "ASK", code == "TRYAGAIN", code == "CLUSTERDOWN":
		return false, nil
	case c.mayAnswerLater(err):
		return false, err
	default:
		// The reply says nothing about slots. A node has an ID or an ACL. A proxy has neither, and fails with an error of
		// its own while one of its shards is down.
		return code != "NOPERM" && c.idAtSeed() == "", nil
	}
}

// isAliasOfOnlyMaster reports whether the slot map has one shard, and the seed is another address of its master. A server that
// does not tell its ID counts as that master until it replies MOVED.
func (c *clusterSource) isAliasOfOnlyMaster(slots *slotmap.Map) bool {
	listed := slices.ContainsFunc(slots.Nodes(), func(n slotmap.Node) bool { return n.Addr == c.opts.Seeds[0] })
	if listed || len(slots.Shards()) != 1 {
		return false
	}
	id := c.idAtSeed()
	return id == "" || id == slots.Shards()[0].Master.ID
}

// seedSamples is how many further connections must reach the master. A name that picks one of two nodes at random passes this
// test once in 256 times, and is then left at the first connection to the replica.
const seedSamples = 8

// leadsToSeveralNodes reports whether the seed also leads to the replicas of the only shard, as a service of Kubernetes does.
func (c *clusterSource) leadsToSeveralNodes(ctx context.Context, slots *slotmap.Map) bool {
	if len(slots.Nodes()) == 1 || c.idAtSeed() == "" {
		return false
	}
	before := c.seedChanges.Load()
	var samples sync.WaitGroup
	for range seedSamples {
		// A connection is closed after this query, so each needs a new one. Its handshake reports the ID to noteIDAtSeed.
		samples.Go(func() { _, _ = c.queryAny(ctx, c.opts.Seeds[0], "hello") })
	}
	samples.Wait()
	return c.seedChanges.Load() != before
}

// noteIDAtSeed records the ID that a new connection to the seed has reported. A name may lead to all nodes of a shard in turn.
// Commands without keys would get no MOVED at a replica, so a change of the ID loads the slot map.
func (c *clusterSource) noteIDAtSeed(id string) {
	last := c.seedID.Swap(id)
	if last == nil || last == id {
		return
	}
	c.seedChanges.Add(1)
	if c.known.Load().Master(0) == c.opts.Seeds[0] {
		c.RefreshSoon()
	}
}

func (c *clusterSource) idAtSeed() string {
	id, _ := c.seedID.Load().(string)
	return id
}
