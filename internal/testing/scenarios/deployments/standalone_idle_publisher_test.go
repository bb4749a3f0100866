//go:build integration

package deployments_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestFirstMessageAfterAFailoverGoesToTheNewMaster(t *testing.T) {
	for _, command := range []string{"publish", "spublish"} {
		for name, connect := range map[string]func(*service) *slotmesh.Client{
			"NewClient": (*service).connectToMaster,
			"unshared": func(s *service) *slotmesh.Client {
				return s.closing(slotmesh.NewWith(&redis.Options{Addr: primaryEndpoint, Dialer: s.dial}, harness.Unshared))
			},
			"NewUniversalClient": func(s *service) *slotmesh.Client {
				return s.closing(slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{primaryEndpoint}, Dialer: s.dial}))
			},
		} {
			t.Run(command+"/"+name, func(t *testing.T) {
				withService(t, func(t *testing.T, s *service) {
					client := connect(s)
					publish := func() { require.NoError(t, client.Do(t.Context(), command, "news", "x").Err()) }
					require.NoError(t, client.Ping(t.Context()).Err())
					s.failOver()
					time.Sleep(2 * time.Second)
					require.Equal(t, []int{1}, s.receivers(command, publish))
				})
			})
		}
	}
}

func TestFirstMessageFollowsANameThatMovesLate(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		client := s.connectToMaster()
		publish := func() { require.NoError(t, client.Publish(t.Context(), "news", "x").Err()) }
		publish()
		require.NoError(t, s.Promote(t.Context(), s.Addrs()[1]))
		time.Sleep(2 * time.Second)
		publish()
		time.Sleep(5 * time.Minute)
		s.master.Store(1)
		require.Equal(t, []int{1}, s.receivers("publish", publish))
	})
}

func TestFirstMessageAfterASentinelFailoverGoesToTheNewMaster(t *testing.T) {
	withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
		require.NoError(t, p.client.Publish(t.Context(), "news", "x").Err())
		require.NoError(t, p.Promote(t.Context(), p.next))
		time.Sleep(2 * time.Second)
		begun := time.Now()
		require.NoError(t, p.client.Publish(t.Context(), "news", "x").Err())
		require.Contains(t, commandsAt(t, p.Cluster, p.next, begun), "publish")
	})
}
