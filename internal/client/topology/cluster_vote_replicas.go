package topology

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

// From Redis 7.0 on, a node lists a replica only after it has heard from that replica. So a node that has just started lists none,
// and then only some. It hears from no peer while it loads its data, but from Redis 7.2 on it answers CLUSTER SLOTS meanwhile
// (redis/redis#12269).

// mayHideReplicas reports whether a known replica may be missing only because the nodes that have answered have just started.
// A second answer must confirm that the replica has left. Several nodes can restart together, so answers without any replica
// confirm nothing while there are further masters to query.
//
// If the masters have changed, the vote needs a second answer anyway, and must not keep calls waiting for more.
func (v *vote) mayHideReplicas() bool {
	someHasReplicas := slices.ContainsFunc(v.views, func(a answer) bool { return v.countReplicas(a) > 0 })
	isConfirmed := len(v.views) > 1 && someHasReplicas
	return !isConfirmed && lacksReplicaOf(v.views[0].slots, v.known) && v.awaitsSomeMaster() && v.nothingNew()
}

// awaitsSomeMaster reports whether a known master has neither answered nor failed.
func (v *vote) awaitsSomeMaster() bool {
	return slices.ContainsFunc(v.known.Shards(), func(s slotmap.Shard) bool {
		i := slices.Index(v.addrs, s.Master.Addr)
		return v.errs[i] == nil && !slices.ContainsFunc(v.views, func(a answer) bool { return a.from == i })
	})
}

// withMostReplicas returns the answer that has the masters of `slots` and the most replicas, or `slots` if none has more.
func (v *vote) withMostReplicas(slots *slotmap.Map) *slotmap.Map {
	most := len(replicaAddrs(slots))
	for _, a := range v.views {
		if n := v.countReplicas(a); n > most && sameMasters(a.slots, slots) {
			slots, most = a.slots, n
		}
	}
	return slots
}

// countReplicas returns the number of replicas in an answer, without its sender. A replica lists itself even if the cluster has
// forgotten it, or has marked it as failed.
func (v *vote) countReplicas(a answer) int {
	return len(slices.DeleteFunc(replicaAddrs(a.slots), func(addr string) bool { return addr == v.addrs[a.from] }))
}

// checkOnlyShard returns an error if the node at addr has left a replica out of `slots` because it is loading its data. It checks
// only a cluster with one shard, where no other master can confirm the answer. Elsewhere the vote is better than a PING: it needs
// no further permission, and also covers a node that has just finished loading.
func (c *clusterSource) checkOnlyShard(ctx context.Context, addr string, slots *slotmap.Map) error {
	if known := c.known.Load(); len(known.Shards()) != 1 || !lacksReplicaOf(slots, known) {
		return nil
	}
	if err := c.opts.Query(ctx, addr, redis.NewStatusCmd(ctx, "ping")); redis.IsLoadingError(err) {
		return err
	}
	return nil
}

// lacksReplicaOf reports whether `known` has a replica that `slots` does not list in any role.
func lacksReplicaOf(slots, known *slotmap.Map) bool {
	listed := make(map[string]bool)
	for _, n := range slots.Nodes() {
		listed[n.Addr] = true
	}
	return slices.ContainsFunc(replicaAddrs(known), func(addr string) bool { return !listed[addr] })
}

func replicaAddrs(slots *slotmap.Map) (addrs []string) {
	for _, shard := range slots.Shards() {
		for _, replica := range shard.Replicas {
			addrs = append(addrs, replica.Addr)
		}
	}
	return addrs
}
