package topology

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
)

// zoneTimeout is how long one node may take to answer a zone query.
const zoneTimeout = 2 * time.Second

// QueryZones asks for the availability zones of the given nodes, and waits until all queries end.
//
// It calls found as soon as it knows a node's zone, possibly from several goroutines at once. The zone is "" if the
// node has none. If a query fails temporarily, that node is skipped.
//
// Each node is asked for its own zone. CLUSTER SHARDS would have all zones on Valkey 9.1, but it can crash Redis 7.2.0 to
// 7.2.3 while the cluster still has nodes of 7.0 (redis/redis#12695).
func (t *Tracker) QueryZones(ctx context.Context, addrs []string, found func(addr, zone string)) {
	var queries sync.WaitGroup
	for _, addr := range addrs {
		if t.opts.Available(addr) {
			queries.Go(func() {
				if zone, ok := t.queryZone(ctx, addr); ok {
					found(addr, zone)
				}
			})
		}
	}
	queries.Wait()
}

// queryZone asks the node at addr for its own zone. The zone is "" if the node has none. queryZone returns false
// after a temporary failure, which means that a later query may succeed.
//
// Valkey 8.1 and later report the zone in HELLO. Valkey 8.0, MemoryDB and ElastiCache report it only in INFO.
func (t *Tracker) queryZone(ctx context.Context, addr string) (zone string, ok bool) {
	hello, err := t.queryAny(ctx, addr, "hello")
	if t.mayAnswerLater(err) {
		return "", false
	}
	if zone, ok := resp.Field(hello, "availability_zone").(string); ok {
		return zone, true
	}
	info, err := t.queryAny(ctx, addr, "info", "server")
	text, _ := info.(string)
	return serverinfo.Field(text, "availability_zone"), !t.mayAnswerLater(err)
}

func (t *Tracker) queryAny(ctx context.Context, addr string, args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, zoneTimeout)
	defer cancel()
	cmd := redis.NewCmd(ctx, args...)
	err := t.opts.Query(ctx, addr, cmd)
	return cmd.Val(), err
}
