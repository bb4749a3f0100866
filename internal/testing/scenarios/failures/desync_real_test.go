//go:build integration

package failures_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/shared/private"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// Each trigger desynchronizes some versions of Redis or Valkey, and is an ordinary error on the others.
func TestBugsOfRealServersGiveNoCallerTheReplyOfAnother(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		const raises = `error("bad note: " .. ARGV[1])`
		ctx, key := c.Context(), harness.KeyOn(0, "desync")
		require.NoError(c.T, c.Client.Set(ctx, key, 1, 0).Err())
		for _, trigger := range [][]any{
			{"eval", raises, 1, key, "x\r\n+forged\r\n- milk"},
			{"eval", raises, 1, key, "x\r\n+forged\r\n>2\r\n+"},
			{"hpersist", key, "fields", 2, "a", "b"},
			{"set", key, 2, "ifdeq", "abc", "get"},
		} {
			callFor(200*time.Millisecond, 8, 1, func(random *rand.Rand, name string) {
				if random.IntN(20) == 0 {
					c.Client.Do(ctx, trigger...)
				}
				got, err := c.Client.Eval(ctx, "return ARGV[1]", []string{key}, name).Result()
				assert.True(c.T, got == name || err != nil && !errors.As(err, new(redis.Error)), "%q: %s got %v, %v", trigger, name, got, err)
			})
		}
	})
}

// Each job has the error that `failing` has raised before. Other calls of that script fail meanwhile, or calls of another one.
func TestStoredErrorsOfScriptsLoseFewJobsOrNone(t *testing.T) {
	const jobs, workers = 2000, 8
	const failing, rejecting = "return redis.call('incrby', KEYS[1], 'x')", "return redis.error_reply('LIMITED')"
	for script, mostLost := range map[string]int{rejecting: 0, failing: workers} {
		harness.Real(t, func(c *harness.Cluster) {
			ctx, queue := c.Context(), harness.KeyOn(0, "jobs")
			stored := c.Client.Eval(ctx, failing, []string{queue + "n"}).Err().Error()
			require.NoError(t, c.Client.RPush(ctx, queue, slices.Repeat([]any{stored}, jobs)...).Err())
			if v := realcluster.ServerVersion(t); v.AtLeast(realcluster.Valkey(9, 1)) || !v.AtLeast(realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) {
				mostLost = 0 // the server removes line breaks
			}
			var taken atomic.Int64
			var all sync.WaitGroup
			for range workers {
				all.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						if n%3 == 0 {
							c.Client.Eval(ctx, script, []string{queue + "n"})
						}
						job, err := c.Client.Eval(ctx, "local job = redis.call('lpop', KEYS[1]) return job and {job, 1} or {}", []string{queue}).Slice()
						if err == nil && len(job) == 0 {
							return
						} else if err == nil {
							taken.Add(1)
						}
					}
				})
			}
			all.Wait()
			require.LessOrEqual(t, jobs-int(taken.Load()), mostLost, script)
		})
	}
}

func TestRefusedLoginFailsNoCall(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "early", "on", ">old", "~*", "+@all", "-ping")
			defer c.MustDo(addr, "acl", "deluser", "early")
		}
		for _, protocol := range []int{2, 3} {
			var extra atomic.Int32 // letters behind the right password
			client := c.Connect(func(o *slotmesh.Options) {
				o.Protocol = protocol
				o.CredentialsProviderContext = func(context.Context) (string, string, error) {
					return "early", "old" + strings.Repeat("x", int(extra.Load())), nil
				}
			})
			call := func(_ *rand.Rand, name string) {
				got, err := client.Eval(c.Context(), "return ARGV[1]", []string{harness.KeyOn(0, "k")}, name).Result()
				if !redis.IsAuthError(err) { // a stall can make the call need a new connection
					assert.Equal(c.T, name, got, "%v", err)
				}
			}
			call(nil, "first")
			extra.Store(1)
			callFor(300*time.Millisecond, 8, 1, func(random *rand.Rand, name string) {
				private.Of(client.Router()).Servers(client.Router()).RenewCredentials()
				call(random, name)
			})
			require.NoError(c.T, client.Close())
		}
	})
}
