package clients

import (
	"cmp"
	"context"
	"runtime"

	"github.com/slotmesh/slotmesh"
)

// SlotmeshUnshared connects slotmesh with DisableConnSharing, and with the pool that go-redis has.
func SlotmeshUnshared(ctx context.Context, config Config) (Client, error) {
	config.ownPoolSize = cmp.Or(config.PoolSize, 5*runtime.GOMAXPROCS(0))
	return config.slotmeshWith(ctx, func(o *slotmesh.Options) { o.DisableConnSharing = true })
}

// SlotmeshSmallValues connects slotmesh with SmallValues.
func SlotmeshSmallValues(ctx context.Context, config Config) (Client, error) {
	return config.slotmeshWith(ctx, func(o *slotmesh.Options) { o.SmallValues = true })
}

// SlotmeshHedged is like SlotmeshMethods, but hedges up to 5 % of its reads at the replicas. The result is a Hedger.
func SlotmeshHedged(ctx context.Context, config Config) (Client, error) {
	client, err := config.slotmeshWith(ctx, func(o *slotmesh.Options) { o.ReadFrom, o.Hedge = slotmesh.PreferMaster, 0.05 })
	if err != nil {
		return nil, err
	}
	return hedgedClient{methodsClient{client.(slotmeshClient)}}, nil
}

type hedgedClient struct{ methodsClient }

func (h hedgedClient) Requests() (all, hedged int64) {
	stats := h.client.Stats()
	return stats.Commands, stats.Hedged
}
