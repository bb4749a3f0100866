//go:build withoutnewwith

package clients

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
)

// ConnectSlotmesh returns a connected client of a commit that has no NewWith. There, only New accepts a Trace.
func ConnectSlotmesh(ctx context.Context, opts *redis.ClusterOptions, adjust func(*slotmesh.Options)) (*slotmesh.Client, error) {
	converted, err := slotmesh.FromClusterOptions(opts)
	if err != nil {
		return nil, err
	}
	if adjust != nil {
		adjust(&converted)
	}
	return slotmesh.New(ctx, converted)
}
