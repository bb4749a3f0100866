// Package config has the resolved options of a client.
package config

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A Config is what the public options convert to. It has been checked, and is not changed afterwards.
// routing.Options explains the fields of the same names. 0 switches a limit off.
type Config struct {
	Deployment topology.Deployment
	Refresh    slotmap.CacheOptions

	// Pool and SentinelPool return the options for the connections to addr. They must not block.
	Pool, SentinelPool func(addr string) node.PoolOptions

	RetryBudget     int
	BreakerFailures int

	Zone             string
	ZoneOf           func(addr string) string
	NearestTolerance time.Duration
}

// DefaultDialTimeout is that of go-redis. It also limits the client's own waits for a dial that has no limit.
const DefaultDialTimeout = 5 * time.Second
