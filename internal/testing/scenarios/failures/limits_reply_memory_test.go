//go:build integration

package failures_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The list could have 300 MB on the wire, but would need several GiB.
func TestDefaultLimitCountsMemory(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Network.Intercept(func(_ string, args []string) string {
			if args[0] != "lrange" {
				return ""
			}
			return "*100000000\r\n"
		})
		err := c.Connect().LRange(c.Context(), "list", 0, -1).Err()
		require.ErrorIs(c.T, err, slotmesh.ErrReplyTooLarge)
		require.ErrorContains(c.T, err, "of memory")
	})
}

func TestLimitOfTheUserCountsBytesOnTheWire(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		const elements = 10_000
		require.NoError(c.T, c.Client.RPush(c.Context(), "list", make([]string, elements)).Err())
		client := c.Connect(func(o *slotmesh.Options) { o.Limits.ReplyBytes = len("*10000\r\n") + elements*len("$0\r\n\r\n") })
		require.Len(c.T, client.LRange(c.Context(), "list", 0, -1).Val(), elements)
	})
}
