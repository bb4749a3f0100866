package compose

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

// A Guard is an EXISTS whose reply nobody needs. It makes a node check that it serves the keys.
//
// Valkey 9.1.0 does not find the keys of MSETEX when it checks a command's slot. So a master that has lost them runs it,
// and reports success. In a cluster, MSETEX therefore becomes SETs where that is possible, which also serves the servers
// that lack it. Otherwise a guard goes ahead of it, which the node does redirect.
type Guard struct{ *redis.IntCmd }

// NewGuard returns the Guard for some keys.
func NewGuard(ctx context.Context, keys []any) Guard {
	return Guard{redis.NewIntCmd(ctx, append([]any{"exists"}, keys...)...)}
}

// A serverKind is what a master has said about itself. With another slot map, the servers may have been replaced.
type serverKind struct {
	slots    *slotmap.Map
	isRedis8 bool // the server is Redis 8 or later; an older Redis may be a Valkey, which can claim to be Redis 7.2
}

// RedirectsMSetEX reports whether the servers are known to need no Guard, which the user's ACL may forbid. It may ask the master of
// the slot. If that does not reply, the last answer stands.
func (c *Commands) RedirectsMSetEX(ctx context.Context, slot int) bool {
	known, slots := c.serverKind.Load(), c.servers.SlotMap()
	if known == nil || known.slots != slots {
		if master := slots.Master(uint16(slot)); master != "" {
			select {
			case <-c.askingKind.DoChan(master, func() (any, error) { c.askKind(slots, master); return nil, nil }):
			case <-ctx.Done():
			}
		}
		known = c.serverKind.Load()
	}
	return known != nil && known.isRedis8
}

// askKind sends HELLO, which every user may send. That needs a connection of its own, because Kvrocks switches to RESP2 at a
// HELLO without a version. Concurrent calls share the query, so it does not end with their contexts.
func (c *Commands) askKind(slots *slotmap.Map, master string) {
	if !c.life.Own() {
		return
	}
	defer c.life.Disown()
	ctx := context.Background()
	hello, major := redis.NewMapStringInterfaceCmd(ctx, "hello"), 0
	if err := c.servers.Query(ctx, master, hello); err == nil || c.router.Classify(err).Unavailable {
		_, _ = fmt.Sscanf(fmt.Sprint(hello.Val()["version"]), "%d", &major)
		c.serverKind.Store(&serverKind{slots, hello.Val()["server"] == "redis" && major >= 8})
	}
}
