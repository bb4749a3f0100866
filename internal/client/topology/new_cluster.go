package topology

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

const (
	// defaultNewClusterAfter is the default of Options.NewClusterAfter.
	defaultNewClusterAfter = 10 * time.Second

	// seedPause is the pause between two checks of the seeds.
	seedPause = time.Second

	// confirmFor is how long confirmCluster keeps querying the seeds after startup. The time must be limited, because
	// nodes of an unrelated cluster may later get the addresses of dead seeds. The client would then wrongly switch to
	// that cluster.
	confirmFor = 5 * time.Minute

	// maxFollowLoads limits the attempts to load the first slot map of a new cluster.
	maxFollowLoads = 20
)

// watchSeeds starts a goroutine that finds out whether the cluster was deleted and recreated. It is called when no
// node returns a slot map. The goroutine is started only if at least one seed is known to belong to another cluster.
func (t *Tracker) watchSeeds() {
	if t.opts.NewClusterAfter < 0 || !slices.ContainsFunc(t.opts.Seeds, t.members.isForeign) || t.watchingSeeds.Swap(true) {
		return
	}
	t.opts.Go(func(ctx context.Context) {
		defer t.watchingSeeds.Store(false)
		if seeds, ok := t.awaitNewCluster(ctx); ok {
			t.follow(ctx, seeds)
		}
		// Pause before clearing t.watchingSeeds. Every failed load of the slot map calls watchSeeds, so without the
		// pause the seeds could be checked over and over.
		_ = sleep.For(ctx, seedPause)
	})
}

// awaitNewCluster confirms that a new cluster has replaced the old one, and returns the new cluster's seeds. It checks
// the seeds repeatedly until Options.NewClusterAfter has passed. It stops early and returns false in these cases:
//   - A node of the old cluster sends a slot map.
//   - The new cluster does not have a majority of the seeds.
//
// Seeds that do not answer count against the new cluster. This matters when all nodes restart together, and a node of
// another cluster gets one of their addresses. That node may be the only seed that answers, but the client must not
// switch to its cluster.
func (t *Tracker) awaitNewCluster(ctx context.Context) (seedGroup, bool) {
	var first nodeIDs
	for due := time.Now().Add(cmp.Or(t.opts.NewClusterAfter, defaultNewClusterAfter)); ; {
		groups, _ := t.checkSeeds(ctx)
		if !groups.hasMajority(len(t.opts.Seeds)) {
			return seedGroup{}, false
		}
		if first == nil {
			first = groups[0].ids
		}
		if !first.overlaps(groups[0].ids) || t.Refresh(ctx) == nil || ctx.Err() != nil {
			return seedGroup{}, false
		}
		if time.Until(due) <= 0 {
			return groups[0], true
		}
		_ = sleep.For(ctx, min(seedPause, time.Until(due)))
	}
}

// confirmCluster checks whether the Tracker chose the right cluster at startup. The check is needed only if the
// Tracker had to choose before most seeds had answered.
//
// confirmCluster queries the seeds again. If a majority of them belongs to another cluster, the Tracker switches to
// that cluster.
func (t *Tracker) confirmCluster(ctx context.Context) {
	end := time.Now().Add(confirmFor)
	for t.opts.NewClusterAfter >= 0 && sleep.For(ctx, seedPause) == nil && time.Now().Before(end) {
		groups, own := t.checkSeeds(ctx)
		if groups.hasMajority(len(t.opts.Seeds)) {
			t.follow(ctx, groups[0])
			return
		}
		if 2*own >= len(t.opts.Seeds) {
			return
		}
	}
}

// follow switches the Tracker to the cluster of the given seeds.
//
// It only records the new cluster and triggers a load of the slot map. That load makes the switch, in changeCluster.
// If follow switched directly, a load that is already running could finish later and restore the old cluster.
func (t *Tracker) follow(ctx context.Context, seeds seedGroup) {
	t.nextCluster.Store(&seeds)
	// Try several times, because the first refreshes may fail. The new nodes have the same addresses as the old nodes,
	// and the client has marked these addresses as down. It uses them again only after a probe has succeeded.
	for range maxFollowLoads {
		if t.Refresh(ctx) == nil || sleep.For(ctx, nextQuery) != nil {
			return
		}
	}
}

// changeCluster switches to another cluster if follow has requested a switch.
func (t *Tracker) changeCluster() {
	if seeds := t.nextCluster.Swap(nil); seeds != nil {
		t.members.replace(seeds.ids, nil)
		t.opts.OnNewCluster(seeds.addrs)
	}
}

// checkSeeds connects to all seeds. It returns the seeds that belong to other clusters, grouped by cluster. `own` is
// the number of seeds that belong to the Tracker's cluster.
func (t *Tracker) checkSeeds(ctx context.Context) (groups seedGroups, own int) {
	ctx, cancel := t.limitQuery(ctx)
	defer cancel()
	errs := make([]error, len(t.opts.Seeds))
	var dials sync.WaitGroup
	for i, addr := range t.opts.Seeds {
		dials.Go(func() { errs[i] = t.opts.TryConnect(ctx, addr) })
	}
	dials.Wait()
	for i, err := range errs {
		if foreign, ok := errors.AsType[*foreignError](err); ok && len(foreign.cluster) > 0 {
			groups.add(t.opts.Seeds[i], foreign.cluster)
		} else if err == nil {
			own++
		}
	}
	return groups, own
}
