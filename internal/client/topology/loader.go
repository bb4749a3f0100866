package topology

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/fairtime"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Each of these limits comes on top of Options.TimeToConnect.
const (
	queryTimeout = 2 * time.Second // for the answer of one node
	loadTimeout  = 5 * time.Second // for a whole load, unless Options.Refresh has a Timeout
)

// limitQuery returns the context for a query to one node.
func (t *Tracker) limitQuery(ctx context.Context) (context.Context, context.CancelFunc) {
	return fairtime.WithTimeout(ctx, queryTimeout+t.opts.TimeToConnect())
}

// load returns the slot map on which the nodes agree. If no node sent a slot map, the error says why.
func (t *Tracker) load(ctx context.Context) (*slotmap.Map, error) {
	switch {
	case t.opts.Sentinel != nil:
		return t.loadFromSentinels(ctx)
	case t.opts.Standalone:
		return t.loadStandalone(ctx)
	case t.opts.Load != nil:
		if err := t.queries.wait(ctx); err != nil {
			return nil, err
		}
		t.queries.add()
		return t.opts.Load(ctx)
	}
	ctx, cancel := context.WithCancel(ctx) // canceled on return, to end the queries that are still running
	defer cancel()
	t.changeCluster()
	newMaster := ""
	if addr := t.newMaster.Swap(nil); addr != nil {
		newMaster = *addr
	}
	v := &vote{t: t, ctx: ctx, known: t.known.Load(), newMaster: newMaster != ""}
	if v.known != nil {
		v.poll.Doubt(v.known, t.Patched())
	}
	v.addrs = t.sources(v.known, newMaster)
	v.answers = make(chan answer, len(v.addrs))
	v.errs = make(loadError, len(v.addrs))
	slots, err := v.run()
	if err != nil {
		t.watchSeeds()
		return nil, err
	}
	t.learnMembers(slots)
	if v.choosesCluster() && v.mayBeOutvoted(slots) {
		t.opts.Go(t.confirmCluster)
	}
	return slots, nil
}

// sources returns the addresses to query for the slot map, in this order:
//  1. newMaster, if it is not empty
//  2. a few masters
//  3. one seed, in case all known nodes are gone
//  4. the other masters
//  5. the other seeds
//  6. the replicas
//
// The order within each group is random. Unavailable nodes, except newMaster, are moved to the end.
func (t *Tracker) sources(known *slotmap.Map, newMaster string) []string {
	addrs := shuffled(slices.Clone(t.opts.Seeds))
	if known != nil {
		seeds := addrs
		var masters, all []string
		for _, s := range known.Shards() {
			masters = append(masters, s.Master.Addr)
		}
		for _, n := range known.Nodes() {
			all = append(all, n.Addr)
		}
		shuffled(masters)
		few := min(firstQueries, len(masters))
		addrs = slices.Concat(masters[:few], seeds[:1], masters[few:], seeds[1:], shuffled(all))
	}
	rank := func(addr string) int {
		switch {
		case addr == newMaster:
			return 0
		case t.opts.Available(addr):
			return 1
		default:
			return 2
		}
	}
	slices.SortStableFunc(addrs, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	seen := make(map[string]bool, len(addrs))
	return slices.DeleteFunc(addrs, func(addr string) bool {
		again := seen[addr]
		seen[addr] = true
		return again
	})
}

func shuffled(addrs []string) []string {
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// querySlots returns the slot map of the node at addr.
func (t *Tracker) querySlots(ctx context.Context, addr string) (*slotmap.Map, error) {
	ctx, cancel := t.limitQuery(ctx)
	defer cancel()
	cmd := redis.NewSliceCmd(ctx, "cluster", "slots")
	if err := t.opts.Query(ctx, addr, cmd); err != nil {
		if !t.mayAnswerLater(err) {
			return t.withoutSlots(ctx, addr, err)
		}
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	slots, err := parseSlots(cmd.Val(), addr)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	if len(slots.Shards()) == 0 {
		return nil, fmt.Errorf("%s: knows no node that serves a slot", addr)
	}
	if len(slots.Nodes()) == 1 && t.imitatesCluster(ctx, addr) {
		return oneShard(addr)
	}
	// Check again that the node belongs to the cluster. It passed this check when the connection was opened, but it may
	// have joined another cluster since then, after a CLUSTER RESET.
	ask := func(ctx context.Context, cmd redis.Cmder) error { return t.opts.Query(ctx, addr, cmd) }
	if err := t.checkMap(ctx, addr, "", slots, ask); err != nil {
		t.opts.Reconnect(addr)
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return slots, nil
}

// loadError explains why the slot map could not be loaded. It contains one error for each node that was queried.
type loadError []error

func (e loadError) Error() string {
	var b strings.Builder
	b.WriteString("no node answered with a slot map: ")
	for i, err := range e {
		if i > 0 {
			b.WriteString("; ")
		}
		b.WriteString(err.Error())
	}
	return b.String()
}

func (e loadError) Unwrap() []error { return e }
