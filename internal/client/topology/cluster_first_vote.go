package topology

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/slotmap"
)

// maxTimeForSeeds is how long the first load of the slot map waits for a majority of the seeds to answer. The time
// starts at the first answer. After that time, the client chooses the slot map from the answers received so far.
const maxTimeForSeeds = time.Second

// choosesCluster reports whether this vote decides which cluster the client uses. This is true for the first load of
// the slot map, unless the cluster membership check is off.
func (v *vote) choosesCluster() bool { return v.known == nil && v.cluster.checksNodes }

// countSeed records a seed's slot map. If the seeds belong to different clusters, v.poll keeps only the maps
// from the cluster with the most seeds.
func (v *vote) countSeed(addr string, slots *slotmap.Map) {
	if v.maps == nil {
		v.maps = make(map[string]*slotmap.Map)
	}
	v.maps[addr] = slots
	v.groups.add(addr, idsInMap(slots))
	v.poll = poll{}
	for _, addr := range v.groups[0].addrs {
		v.poll.Add(v.maps[addr])
	}
	for len(v.groups) > 1 && v.clusterIsUndecided() && v.queried < len(v.addrs) {
		v.queryNext()
	}
}

// clusterIsUndecided reports whether the client needs answers from more seeds before it can choose a cluster. Either
// of these conditions decides the choice:
//   - One cluster has more than half of the seeds that have not failed.
//   - At least maxVoters seeds have answered, and all of them belong to the same cluster.
func (v *vote) clusterIsUndecided() bool {
	unanimous := len(v.groups) == 1 && v.poll.Len() >= maxVoters
	return v.choosesCluster() && !unanimous && !v.groups.hasMajority(len(v.addrs)-v.failed)
}

// mayBeOutvoted reports whether the client may have chosen the wrong cluster. This is possible if fewer than half of
// the seeds are known to belong to the chosen cluster, because the remaining seeds could all belong to another one.
//
// `slots` is the slot map of the chosen cluster. A seed is known to belong to that cluster if `slots` lists the seed,
// or if the seed has sent a slot map of that cluster.
func (v *vote) mayBeOutvoted(slots *slotmap.Map) bool {
	supporters := 0
	for _, addr := range v.addrs {
		if slices.Contains(v.groups[0].addrs, addr) || slices.ContainsFunc(slots.Nodes(), func(n slotmap.Node) bool { return n.Addr == addr }) {
			supporters++
		}
	}
	return 2*supporters < len(v.addrs)
}

// leaveReplicas closes the connections to the seeds that have turned out to be replicas. Later loads ask the masters, and
// reads from replicas have connections of their own.
func (v *vote) leaveReplicas(slots *slotmap.Map) {
	for _, shard := range slots.Shards() {
		for _, replica := range shard.Replicas {
			if slices.Contains(v.addrs[:v.queried], replica.Addr) {
				v.cluster.opts.Reconnect(replica.Addr)
			}
		}
	}
}

// timeForSeeds returns how long the vote waits for more seeds. The vote uses at most half of the caller's remaining
// time, so that an unresponsive seed cannot make the caller miss its deadline.
func timeForSeeds(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxTimeForSeeds, time.Until(deadline)/2)
	}
	return maxTimeForSeeds
}

// A seedGroup contains seeds that belong to the same cluster.
type seedGroup struct {
	addrs []string
	ids   nodeIDs // all nodes in the slot maps of these seeds
}

// seedGroups contains one group for each cluster that the seeds belong to. The largest group is first.
type seedGroups []seedGroup

// add puts a seed into the group for its cluster. Two seeds are in the same cluster if their slot maps share a node
// ID. A slot map without IDs does not identify its cluster. Such a seed counts as being in the same cluster as all
// other seeds.
func (gs *seedGroups) add(addr string, ids nodeIDs) {
	joined := seedGroup{ids: make(nodeIDs)}
	var others seedGroups
	for _, g := range append(*gs, seedGroup{[]string{addr}, ids}) {
		if len(ids) == 0 || len(g.ids) == 0 || g.ids.overlaps(ids) {
			joined.addrs = append(joined.addrs, g.addrs...)
			maps.Copy(joined.ids, g.ids)
		} else {
			others = append(others, g)
		}
	}
	*gs = append(others, joined)
	slices.SortStableFunc(*gs, func(a, b seedGroup) int { return len(b.addrs) - len(a.addrs) })
}

// hasMajority reports whether the largest group contains more than half of the given number of seeds.
func (gs seedGroups) hasMajority(seeds int) bool { return len(gs) > 0 && len(gs[0].addrs) > seeds/2 }

// checkTie returns an error if the two largest groups have the same size. The client must not pick one of them
// arbitrarily, because it could then write to the wrong cluster.
func (gs seedGroups) checkTie() error {
	if len(gs) < 2 || len(gs[0].addrs) > len(gs[1].addrs) {
		return nil
	}
	lists := make([]string, len(gs))
	for i, g := range gs {
		lists[i] = fmt.Sprint(slices.Sorted(slices.Values(g.addrs)))
	}
	slices.Sort(lists)
	return fmt.Errorf("the seeds belong to %d different clusters, %s: remove the wrong ones from Options.Addrs",
		len(gs), strings.Join(lists, " and "))
}
