package routing

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

// sizesAge is how long the router caches the number of keys on each master. Thanks to this cache, most RANDOMKEY calls
// need only one request.
const sizesAge = time.Second

// masterSizes holds each master's key count. RANDOMKEY uses it to choose a master.
type masterSizes struct{ current atomic.Pointer[sizes] }

type sizes struct {
	slots  *slotmap.Map
	loaded time.Time
	ops    []*Op // one DBSIZE command for each master, with its reply
	total  int64
}

// choose picks a random master and returns one of its slots, or false if the cluster has no keys.
// Masters are weighted by their number of keys, so that RANDOMKEY gives every key the same chance.
func (s *sizes) choose() (slot int, ok bool) {
	if s.total == 0 {
		return 0, false
	}
	n := rand.Int64N(s.total)
	for _, op := range s.ops {
		if n -= op.Cmd.(*redis.IntCmd).Val(); n < 0 {
			return op.Slot, true
		}
	}
	return 0, false
}

// loadSizes returns the number of keys on each master. The counts are cached for sizesAge.
// Pass fresh = true to bypass the cache.
func (r *Router) loadSizes(ctx context.Context, fresh bool) (*sizes, error) {
	slots := r.SlotMap()
	if s := r.sizes.current.Load(); !fresh && s != nil && s.slots == slots && time.Since(s.loaded) < sizesAge {
		return s, nil
	}
	s := &sizes{slots: slots, loaded: time.Now()}
	for _, shard := range slots.Shards() {
		if len(shard.Ranges) > 0 {
			s.ops = append(s.ops, &Op{Cmd: redis.NewIntCmd(ctx, "dbsize"), Slot: int(shard.Ranges[0].First), Flags: Repeatable})
		}
	}
	if err := r.Run(ctx, s.ops); err != nil {
		return nil, err
	}
	for _, op := range s.ops {
		s.total += op.Cmd.(*redis.IntCmd).Val()
	}
	r.sizes.current.Store(s)
	return s, nil
}

// randomKey runs RANDOMKEY on a random master. A master with more keys is selected more often.
func (r *Router) randomKey(ctx context.Context, cmd redis.Cmder) error {
	for _, fresh := range []bool{false, true} {
		s, err := r.loadSizes(ctx, fresh)
		if err != nil {
			return err
		}
		slot, ok := s.choose()
		if !ok {
			continue // no master has keys, but the cached counts may be outdated, so try again with fresh counts
		}
		cmd.SetErr(nil)
		if err = r.Run(ctx, []*Op{{Cmd: cmd, Slot: slot, Flags: Repeatable}}); err != redis.Nil {
			return err
		}
	}
	return redis.Nil
}
