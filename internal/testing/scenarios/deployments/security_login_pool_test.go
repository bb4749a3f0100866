//go:build integration

package deployments_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMaxActiveConnsCountsConnectionsThatLogInAgain(t *testing.T) {
	const maxActive = 5
	for name, c := range map[string]struct {
		auth  clustertest.Fault
		dials int
	}{
		"accepted":   {clustertest.Fault{Delay: 50 * time.Millisecond}, 0},
		"unanswered": {clustertest.Fault{Kind: clustertest.Drop}, maxActive + 1}, // the waiting calls get new connections, and a probe gets one
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				users := map[string]string{"ada": "on >1 ~* +@all", "bob": "on >2 ~* +@all"}
				server := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true, Users: users})
				require.NoError(t, server.Latency(server.Addr(), time.Millisecond))
				provider := &streamingProvider{current: auth.NewBasicCredentials("ada", "1")}
				client := slotmesh.NewWith(&redis.Options{
					Addr: server.Addr(), Dialer: server.Dialer, MaxActiveConns: maxActive, StreamingCredentialsProvider: provider,
				}, harness.Unshared)
				defer client.Close()
				call := func() { assert.NoError(t, client.Exists(t.Context(), "k").Err()) }
				atOnce(100, call)
				before := client.PoolStats().Misses

				c.auth.Match, c.auth.Count = clustertest.Selector{Command: "auth"}, -1
				server.Fault(c.auth)
				provider.change("bob", "2")
				synctest.Wait()
				var callers sync.WaitGroup
				callers.Go(func() { atOnce(100, call) })
				synctest.Wait()
				assert.Equal(t, before, client.PoolStats().Misses)
				callers.Wait()
				require.EqualValues(t, c.dials, client.PoolStats().Misses-before)
			})
		})
	}
}
