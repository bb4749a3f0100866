//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// big is the key of the large value. All keys of these tests are in its slot.
var big = harness.KeyOn(0, "big")

// undisturbed is the time limit, in virtual time, for a small call. The limit applies even while another connection
// transfers a large value over the same network link.
const undisturbed = 25 * time.Millisecond

// store sets a value without using the client under test.
func store(c *harness.Cluster, key string, size int) {
	c.MustDo(c.Masters()[0], "set", key, strings.Repeat("x", size))
}

// fetches contains the ways to read the large value.
var fetches = map[string]func(context.Context, *slotmesh.Client) string{
	"get":   func(ctx context.Context, c *slotmesh.Client) string { return c.Get(ctx, big).Val() },
	"getex": func(ctx context.Context, c *slotmesh.Client) string { return c.GetEx(ctx, big, time.Hour).Val() },
	"batch": func(ctx context.Context, c *slotmesh.Client) (value string) {
		if values, err := batch.MGet(ctx, c, []string{big, harness.KeyOn(1, "other")}); err == nil {
			value, _ = values.At(0)
		}
		return value
	},
	"pipeline":    func(ctx context.Context, c *slotmesh.Client) string { return getAndExpire(ctx, c.Pipeline()) },
	"transaction": func(ctx context.Context, c *slotmesh.Client) string { return getAndExpire(ctx, c.TxPipeline()) },
}

func getAndExpire(ctx context.Context, p redis.Pipeliner) string {
	get := p.Get(ctx, big)
	p.Expire(ctx, big, time.Hour)
	_, _ = p.Exec(ctx) // the error can be ignored: a failed read returns "", which fails the test
	return get.Val()
}

func TestWritesDoNotWaitForTheFirstHugeReply(t *testing.T) {
	for name, fetch := range fetches {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				size := 2 << 20
				if name == "get" {
					size = 16 << 20 // the transfer of this value takes longer than the 1 s timeout of the concurrent INCRs
				}
				store(c, big, size)
				client := connectSlowly(c)
				stop := startIncrements(c, client, 64)
				assert.Equal(c.T, size, len(fetch(c.Context(), client)))
				require.Less(c.T, stop(), undisturbed)
			})
		})
	}
}

func TestReadsDoNotWaitForAReplyThatWasHugeBefore(t *testing.T) {
	for name, fetch := range fetches {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				store(c, big, 2<<20)
				client := connectSlowly(c)
				require.Zero(c.T, len(fetch(c.Within(50*time.Millisecond), client)), "the client sees only the announcement")
				stop := startReads(c, client)
				assert.Equal(c.T, 2<<20, len(fetch(c.Context(), client)))
				require.Less(c.T, stop(), undisturbed)
			})
		})
	}
}

func TestSmallCallsDoNotWaitForManyLargeValues(t *testing.T) {
	value := strings.Repeat("x", 64<<10)
	for _, args := range [][]any{{"get", big}, {"set", big, value}} {
		harness.Embedded(t, func(c *harness.Cluster) {
			store(c, big, len(value))
			client, ctx := connectSlowly(c), c.Context()
			require.NoError(c.T, client.Get(ctx, big).Err())
			var callers sync.WaitGroup
			for range 256 {
				callers.Go(func() { assert.NoError(c.T, client.Do(ctx, args...).Err()) })
				synctest.Wait()
			}
			time.Sleep(500 * time.Millisecond) // wait until the first 2 MiB of the large requests are transferred, because these use the same connection as the small calls
			stopReads, stopWrites := startReads(c, client), startIncrements(c, client, 2)
			callers.Wait()
			require.Less(c.T, max(stopReads(), stopWrites()), undisturbed, args[0])
		})
	}
}

// overlap makes two calls overlap: it starts a read, and sends a write before the read is answered. `limit` is the
// timeout of the write.
func overlap(c *harness.Cluster, client *slotmesh.Client, limit time.Duration) {
	c.StartCall(func(ctx context.Context) error { return client.Exists(ctx, harness.KeyOn(0, "absent")).Err() })
	require.NoError(c.T, client.Incr(c.Within(limit), harness.KeyOn(0, "overlaps")).Err())
	time.Sleep(undisturbed)
	synctest.Wait()
}

func TestWritesDoNotWaitForAValueThatHasGrown(t *testing.T) {
	const size = 2 << 20
	other := harness.KeyOn(0, "other")
	for name, between := range map[string]func(*harness.Cluster, *slotmesh.Client){
		"it was missing":  nil,
		"a minute passed": func(*harness.Cluster, *slotmesh.Client) { time.Sleep(time.Minute) },
		"the client wrote a huge value": func(c *harness.Cluster, client *slotmesh.Client) {
			require.NoError(c.T, client.Set(c.Context(), big, make([]byte, size), 0).Err())
		},
		"the client read a huge value": func(c *harness.Cluster, client *slotmesh.Client) {
			store(c, other, size)
			require.NoError(c.T, client.Get(c.Context(), other).Err())
			require.NoError(c.T, client.Get(c.Context(), big).Err())
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client := connectSlowly(c)
				overlap(c, client, time.Second)
				if between == nil {
					require.Equal(c.T, redis.Nil, client.Get(c.Context(), big).Err())
				} else {
					store(c, big, 1)
					require.NoError(c.T, client.Get(c.Context(), big).Err())
					between(c, client)
				}
				store(c, big, size)
				stop := startIncrements(c, client, 4)
				assert.NoError(c.T, client.Get(c.Context(), big).Err())
				require.Less(c.T, stop(), undisturbed)
			})
		})
	}
}

func TestOnlyCallsThatOverlapOpenAConnection(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := connectSlowly(c)
		before := c.Network.Dials(c.Masters()[0])
		for _, increment := range harness.Increments {
			require.NoError(c.T, increment(c.Context(), client, harness.KeyOn(0, "alone")))
			require.NoError(c.T, client.Get(c.Context(), harness.KeyOn(0, "alone")).Err())
		}
		require.Equal(c.T, before, c.Network.Dials(c.Masters()[0]))
		overlap(c, client, time.Minute)
		overlap(c, client, time.Second)
		require.Equal(c.T, before+1, c.Network.Dials(c.Masters()[0]))
	})
}

func TestCallsSucceedIfNoFurtherConnectionOpens(t *testing.T) {
	for name, disturb := range map[string]func(c *harness.Cluster){
		"refused": func(c *harness.Cluster) { c.Network.Refuse(c.Masters()[0], 1000) },
		"hanging": func(c *harness.Cluster) { c.Network.HangDials(c.Masters()[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client := connectSlowly(c, harness.NoRetries)
				before := c.Network.Dials(c.Masters()[0])
				disturb(c)
				for range 10 {
					overlap(c, client, 50*time.Millisecond)
					require.NoError(c.T, client.Set(c.Context(), big, make([]byte, 64<<10), 0).Err())
					require.NoError(c.T, client.Get(c.Context(), big).Err())
				}
				require.Equal(c.T, "10", c.Value(harness.KeyOn(0, "overlaps")))
				require.LessOrEqual(c.T, c.Network.Dials(c.Masters()[0]), before+2, "one attempt for the writes, and one for the large reads")
			})
		})
	}
}

func TestPipelineKeepsItsOrderWhileSizesChange(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := connectSlowly(c)
		stop := startReads(c, client)
		defer stop()
		last := ""
		for i, size := range []int{1, 64 << 10, 64 << 10, 1 << 20, 1, 1, 1} {
			ctx, p, value := c.Within(5*time.Second), client.Pipeline(), strings.Repeat(fmt.Sprint(i), size)
			before, _, after, n := p.Get(ctx, big), p.Set(ctx, big, value, 0), p.Get(ctx, big), p.Incr(ctx, harness.KeyOn(0, "n"))
			_, _ = p.Exec(ctx) // ignore the error: it is redis.Nil if the key does not exist yet
			require.True(c.T, before.Val() == last && after.Val() == value, "pipeline %d", i)
			require.EqualValues(c.T, i+1, n.Val())
			last = value
		}
	})
}

func TestReadsLeaveAnUnexpectedLargeReplyWhenItIsLate(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		store(c, big, 2<<20)
		client := connectSlowly(c)
		overlap(c, client, time.Second)
		stop := startReads(c, client)
		assert.NoError(c.T, client.Get(c.Context(), big).Err())
		require.Less(c.T, stop(), conn.LateAfter+undisturbed)
	})
}

func TestWritesDoNotWaitForManyMediumReplies(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		store(c, big, 30_000)
		client, ctx := connectSlowly(c), c.Context()
		overlap(c, client, time.Second)
		require.NoError(c.T, client.Get(ctx, big).Err())
		stop := startIncrements(c, client, 2)
		for range 100 {
			c.Callers.Go(func() { assert.NoError(c.T, client.Get(ctx, big).Err()) })
		}
		time.Sleep(time.Second) // does not really wait: the test runs in virtual time
		require.Less(c.T, stop(), undisturbed)
	})
}

func TestWritesDoNotWaitForTheOldValueOfASet(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		store(c, big, 2<<20)
		client := connectSlowly(c)
		stop := startIncrements(c, client, 2)
		assert.Equal(c.T, 2<<20, len(client.SetArgs(c.Context(), big, "small", redis.SetArgs{Get: true}).Val()))
		require.Less(c.T, stop(), undisturbed)
	})
}

func TestWriteDoesNotJoinAReadBecauseItsDialIsSlow(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		store(c, big, 8<<20)
		client := connectSlowly(c)
		c.Network.HangDials(c.Masters()[0])
		c.StartCall(func(ctx context.Context) error { return client.Get(ctx, big).Err() })
		require.True(c.T, slotmesh.SafeToRetry(client.Incr(c.Within(400*time.Millisecond), big+"n").Err()), "it was not sent")
		require.NoError(c.T, client.Incr(c.Within(time.Second), big+"n").Err(), "it takes the connection once that is idle")
	})
}
