package topology

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestUnavailableNodesAreQueriedLast(t *testing.T) {
	inBubble(t, 8, func(t *testing.T, c *cluster, tracker *Tracker) {
		c.set(c.unwell, c.addrs[0], true) // this node is the seed
		c.set(c.unwell, c.addrs[1], true)
		for range 20 {
			addrs := tracker.source.(*clusterSource).voters(tracker.Load(), "")
			require.ElementsMatch(t, c.addrs, addrs, "each once")
			require.ElementsMatch(t, c.addrs[:2], addrs[6:])
			require.Equal(t, c.addrs[1], tracker.source.(*clusterSource).voters(tracker.Load(), c.addrs[1])[0], "but a new master first")
		}
	})
}

// The seed must be among the first four addresses that the Tracker queries. So the Tracker reaches the seed quickly,
// even if all known nodes are gone.
func TestSeedIsQueriedEarly(t *testing.T) {
	inBubble(t, 8, func(t *testing.T, _ *cluster, tracker *Tracker) {
		tracker.opts.Seeds = []string{"seed.example:7000"}
		for range 20 {
			require.Equal(t, "seed.example:7000", tracker.source.(*clusterSource).voters(tracker.Load(), "")[firstQueries])
		}
	})
}

func TestErrorOfFirstLoadNamesEachSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(5)
		opts := c.options()
		opts.Seeds = c.addrs
		opts.Query = func(ctx context.Context, _ string, _ redis.Cmder) error {
			<-ctx.Done()
			return ctx.Err()
		}
		tracker := New(opts)
		defer tracker.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		err := tracker.LoadFirst(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "1 more were not asked")
		named := 0
		for _, addr := range c.addrs {
			if strings.Contains(err.Error(), addr+": no answer") {
				named++
			}
		}
		require.Equal(t, 4, named)
		c.running.Wait()
	})
}
