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
	client, err := config.newSlotmesh(ctx, func(o *slotmesh.Options) { o.DisableConnSharing = true })
	if err != nil {
		return nil, err
	}
	return slotmeshClient{goRedisService{client}, client}, nil
}
