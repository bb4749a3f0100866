package compose

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/slotmap"
)

// sizesAge is how long Commands caches the number of keys on each master. Thanks to this cache, most RANDOMKEY calls
// need only one request.
const sizesAge = time.Second

// sizes holds each master's key count. RANDOMKEY uses it to choose a master.
type sizes struct {
	slots    *slotmap.Map
	loaded   time.Time
	requests []*Request // one DBSIZE command for each master, with its reply
	total    int64
}

// choose picks a random master and returns one of its slots, or false if the cluster has no keys.
// Masters are weighted by their number of keys, so that RANDOMKEY gives every key the same chance.
func (s *sizes) choose() (slot int, ok bool) {
	if s.total == 0 {
		return 0, false
	}
	n := rand.Int64N(s.total)
	for _, q := range s.requests {
		n -= q.Cmd.(*redis.IntCmd).Val()
		if n < 0 {
			return q.Slot, true
		}
	}
	return 0, false
}

// loadSizes returns the number of keys on each master. The counts are cached for sizesAge.
// Pass fresh = true to bypass the cache.
func (c *Commands) loadSizes(ctx context.Context, fresh bool) (*sizes, error) {
	slots := c.servers.SlotMap()
	if s := c.sizes.Load(); !fresh && s != nil && s.slots == slots && time.Since(s.loaded) < sizesAge {
		return s, nil
	}
	s := &sizes{slots: slots, loaded: time.Now()}
	for _, shard := range slots.Shards() {
		if len(shard.Ranges) > 0 {
			s.requests = append(s.requests, &Request{Cmd: redis.NewIntCmd(ctx, "dbsize"), Slot: int(shard.Ranges[0].First), Flags: dispatch.Repeatable})
		}
	}
	if err := c.router.Run(ctx, s.requests...); err != nil {
		return nil, err
	}
	for _, q := range s.requests {
		s.total += q.Cmd.(*redis.IntCmd).Val()
	}
	c.sizes.Store(s)
	return s, nil
}

// RandomKey runs RANDOMKEY on a random master. A master with more keys is selected more often.
func (c *Commands) RandomKey(ctx context.Context, cmd redis.Cmder) error {
	for _, fresh := range []bool{false, true} {
		s, err := c.loadSizes(ctx, fresh)
		if err != nil {
			return err
		}
		slot, ok := s.choose()
		if !ok {
			continue // no master has keys, but the cached counts may be outdated, so try again with fresh counts
		}
		cmd.SetErr(nil)
		err = c.router.Run(ctx, &Request{Cmd: cmd, Slot: slot, Flags: dispatch.Repeatable})
		if err != redis.Nil {
			return err
		}
	}
	return redis.Nil
}
