//go:build integration

package deployments_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// After a failover, the name leads to the new master. The old one keeps its connections, as a replica.
func TestWritesFollowTheNameOfAPlainServer(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, commands, scripts := within(t), e.connect(), e.connect()
	e.move()

	require.NoError(t, commands.Incr(ctx, "n").Err())
	script := func() error { return scripts.Eval(ctx, "return redis.call('incr', KEYS[1])", []string{"n"}).Err() }
	require.Error(t, script(), "the script may have done something before it was refused")
	require.NoError(t, script())
	require.Equal(t, "2", e.next.Get(ctx, "n").Val())
}

func TestPlainServerIsRecognizedWhateverItSaysToCluster(t *testing.T) {
	t.Parallel()
	for _, line := range []string{`rename-command cluster ""`, "user default on nopass ~* +@all -cluster"} {
		_, addr := startStandalone(t, line)
		client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{addr}})
		require.NoError(t, client.Set(within(t), "k", 1, 0).Err(), line)
		require.NoError(t, client.Close())
		err := harness.ConnectError(t, slotmesh.Options{Addrs: []string{addr}})
		require.ErrorContains(t, err, "not a cluster node", line)
	}
}

func TestNodeOfAClusterIsNeverTakenForAPlainServer(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.MustDo(c.Addrs()[0], "acl", "setuser", "default", "-cluster")
		o := slotmesh.Options{Addrs: c.Addrs()[:1], Dialer: c.Dialer, AllowStandalone: true}
		err := harness.ConnectError(c.T, o)
		require.ErrorContains(c.T, err, "NOPERM")
	})
}
