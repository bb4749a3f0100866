//go:build !othercommit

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
