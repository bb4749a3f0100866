//go:build integration

package typedcheck

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// A *redis.Client has the same results on a cluster, through RedisOptions, as on a plain server.
func TestRandomProgramsThroughRedisOptions(t *testing.T) {
	t.Parallel()
	cluster, seeds := realcluster.Start(t, realcluster.Config{}), 4
	server := realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()
	if integration.Soak() {
		seeds = 200
	}
	testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
		protocol := 2 + int(seed%2)
		plain := redis.NewClient(&redis.Options{
			Addr: server[0], Protocol: protocol, DialTimeout: time.Minute, ReadTimeout: time.Minute, PoolTimeout: time.Minute,
			MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		})
		want := runProgram(t, server, plain, seed)

		client := slotmesh.NewClusterClient(programOptions(cluster, protocol))
		defer client.Close()
		requireSameLogs(t, want, runProgram(t, cluster.Addrs(), redis.NewClient(client.RedisOptions()), seed), never)
	})
}
