//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

type tenantKey struct{}

var tenantNames = []string{"acme", "globex"}

func asTenant(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, tenantKey{}, name)
}

// aroundHook is a hook with one function for commands and pipelines.
type aroundHook func(ctx context.Context, cmds []redis.Cmder, next func(context.Context) error) error

func (aroundHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h aroundHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return h(ctx, []redis.Cmder{cmd}, func(ctx context.Context) error { return next(ctx, cmd) })
	}
}

func (h aroundHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h(ctx, cmds, func(ctx context.Context) error { return next(ctx, cmds) })
	}
}

// tenantHook puts the tenant before each key while the command is sent, and refuses a command without a tenant.
var tenantHook = aroundHook(func(ctx context.Context, cmds []redis.Cmder, next func(context.Context) error) error {
	tenant, ok := ctx.Value(tenantKey{}).(string)
	if !ok {
		return errors.New("no tenant")
	}
	for _, cmd := range cmds {
		args := cmd.Args()
		defer copy(args, slices.Clone(args))
		keys, _ := routing.Keys(args)
		for _, at := range keys {
			args[at] = fmt.Sprint(tenant, ":", args[at])
		}
	}
	return next(ctx)
})

// A breakerHook refuses all commands while it is open.
type breakerHook struct{ isOpen atomic.Bool }

func (b *breakerHook) around(ctx context.Context, _ []redis.Cmder, next func(context.Context) error) error {
	if b.isOpen.Load() {
		return errors.New("the breaker is open")
	}
	return next(ctx)
}

// profiles is a source with one row for each tenant.
type profiles struct{ version, queries atomic.Int64 }

func (p *profiles) load(ctx context.Context) (string, error) {
	p.queries.Add(1)
	row := fmt.Sprint(ctx.Value(tenantKey{}), " ", p.version.Load())
	time.Sleep(time.Second)
	return row, nil
}

func (p *profiles) loader(t *testing.T, client *slotmesh.Client, staleTTL time.Duration) *slotmesh.Loader[string, string] {
	l, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[string, string]{
		Key: func(id string) string { return id }, TTL: time.Hour, StaleTTL: staleTTL, LoadTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Load: func(ctx context.Context, ids []string) (map[string]string, error) {
			row, err := p.load(ctx)
			return map[string]string{ids[0]: row}, err
		},
	})
	require.NoError(t, err)
	return l
}

// requireProfiles lets three callers of each tenant ask at once.
func requireProfiles(c *harness.Cluster, version int, get func(context.Context) (string, error)) {
	for _, tenant := range slices.Repeat(tenantNames, 3) {
		c.Callers.Go(func() {
			got, err := get(asTenant(c.Context(), tenant))
			assert.NoError(c.T, err)
			assert.Equal(c.T, fmt.Sprint(tenant, " ", version), got)
		})
	}
	c.Callers.Wait()
}

func profileOf(l *slotmesh.Loader[string, string]) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		row, _, err := l.GetOne(ctx, "profile")
		return row, err
	}
}

func TestNoTenantGetsTheValueOfAnother(t *testing.T) {
	detach := aroundHook(func(_ context.Context, _ []redis.Cmder, next func(context.Context) error) error {
		return next(context.Background())
	})
	for name, inner := range map[string]redis.Hook{"same context": passHook{}, "another context": detach} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				var p profiles
				c.Client.AddHook(tenantHook)
				c.Client.AddHook(inner)
				requireProfiles(c, 0, profileOf(p.loader(c.T, c.Client, 0)))
				requireProfiles(c, 0, func(ctx context.Context) (string, error) { return c.Client.GetOrLoad(ctx, "other", time.Hour, p.load) })
				require.EqualValues(c.T, 2*len(tenantNames), p.queries.Load())
			})
		})
	}
}

func TestNoTenantGetsTheValueOfAnotherWithoutTheCache(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var p profiles
		var breaker breakerHook
		c.Client.AddHook(aroundHook(breaker.around))
		c.Client.AddHook(tenantHook)
		get := profileOf(p.loader(c.T, c.Client, 0))
		breaker.isOpen.Store(true)
		requireProfiles(c, 0, get)
		breaker.isOpen.Store(false)
		for _, addr := range c.Masters() {
			require.NoError(c.T, c.Faults.Kill(addr))
		}
		requireProfiles(c, 0, get)
		breaker.isOpen.Store(true)
		requireProfiles(c, 0, get)
	})
}

// Without a shared flight, each caller would poll the lock, and would query the source while the shard is down.
func TestHookThatOnlyTracesKeepsTheLoadsShared(t *testing.T) {
	type spanKey struct{}
	var costs [][2]int
	for _, traces := range []bool{false, true} {
		harness.Embedded(t, func(c *harness.Cluster) {
			if traces {
				c.Client.AddHook(aroundHook(func(ctx context.Context, _ []redis.Cmder, next func(context.Context) error) error {
					return next(context.WithValue(ctx, spanKey{}, new(int)))
				}))
			}
			tb, scripts := table{takes: time.Second}, c.CountRequests(clustertest.Selector{Command: "eval"})
			l := tb.loader(c.T, c.Client)
			stampede := func(id int) {
				for range 100 {
					c.Callers.Go(func() { getRows(c.Context(), c.T, l, id) })
				}
				c.Callers.Wait()
			}
			stampede(0)
			require.NoError(c.T, c.Faults.Kill(c.Masters()[1]))
			stampede(1)
			costs = append(costs, [2]int{len(tb.queries), scripts.Hits()})
		})
	}
	require.Equal(t, costs[0], costs[1], "queries and scripts")
}

// The Loader has seen only keys without a prefix when the first tenants call it.
func TestLoaderThatAlsoServesCallsWithoutATenantSharesNoRefusedRead(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var p profiles
		var breaker breakerHook
		c.Client.AddHook(aroundHook(breaker.around))
		c.Client.AddHook(aroundHook(func(ctx context.Context, cmds []redis.Cmder, next func(context.Context) error) error {
			if ctx.Value(tenantKey{}) == nil {
				return next(ctx)
			}
			return tenantHook(ctx, cmds, next)
		}))
		get := profileOf(p.loader(c.T, c.Client, 0))
		_, err := get(c.Context())
		require.NoError(c.T, err)

		breaker.isOpen.Store(true)
		requireProfiles(c, 0, get)
	})
}

func TestOpenBreakerLimitsTheLoadsAndLosesNoDeletion(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var p profiles
		var breaker breakerHook
		c.Client.AddHook(aroundHook(breaker.around))
		l := p.loader(c.T, c.Client, 0)
		requireVersion := func(want string) {
			row, err := profileOf(l)(asTenant(c.Context(), "acme"))
			assert.NoError(c.T, err)
			assert.Equal(c.T, "acme "+want, row)
		}
		requireVersion("0")
		p.version.Store(1)
		p.queries.Store(0)

		breaker.isOpen.Store(true)
		for range 100 {
			c.Callers.Go(func() { requireVersion("1") })
		}
		pass(time.Second / 2)
		require.EqualValues(c.T, 8, p.queries.Load(), "MaxUncachedLoads")
		c.Callers.Wait()
		for range 1000 {
			require.Error(c.T, l.Invalidate(c.Context(), "profile"))
		}

		breaker.isOpen.Store(false)
		pass(time.Second)
		require.Zero(c.T, c.Client.Stats().Loader.PendingDeletes)
		requireVersion("1")
	})
}

func TestFailedInvalidateIsRepeatedForItsTenant(t *testing.T) {
	for _, refuser := range []string{"server", "hook"} {
		t.Run(refuser, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				var p profiles
				var breaker breakerHook
				c.Client.AddHook(aroundHook(breaker.around))
				c.Client.AddHook(tenantHook)
				l := p.loader(c.T, c.Client, 0)
				requireProfiles(c, 0, profileOf(l))
				p.version.Store(1)

				breaker.isOpen.Store(refuser == "hook")
				fault := c.Faults.Fault(clustertest.Fault{
					Match: clustertest.Selector{Command: "del", Key: "acme:profile"}, Count: -1, Kind: clustertest.Answer, Reply: "-ERR not now\r\n",
				})
				require.Error(c.T, l.Invalidate(asTenant(c.Context(), "acme"), "profile"))
				breaker.isOpen.Store(false)
				require.NoError(c.T, l.Invalidate(asTenant(c.Context(), "globex"), "profile"))
				require.EqualValues(c.T, 1, c.Client.Stats().Loader.PendingDeletes, "another tenant has deleted only its own key")
				requireProfiles(c, 1, profileOf(l))

				fault.Remove()
				pass(time.Second)
				require.Zero(c.T, c.Client.Stats().Loader.PendingDeletes)
				requireProfiles(c, 1, profileOf(l))
			})
		})
	}
}

func TestStaleValueIsRefreshedForItsTenant(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var p profiles
		c.Client.AddHook(tenantHook)
		get := profileOf(p.loader(c.T, c.Client, time.Hour))
		requireProfiles(c, 0, get)
		p.version.Store(1)
		pass(time.Hour + time.Minute)
		requireProfiles(c, 0, get)
		pass(5 * time.Second)
		requireProfiles(c, 1, get)
		require.EqualValues(c.T, 2*len(tenantNames), p.queries.Load())
	})
}

func TestUpdateWithoutScriptsFollowsTheKeyOfItsTenant(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, name := range []string{"eval", "evalsha"} {
			c.Faults.Fault(clustertest.Fault{
				Match: clustertest.Selector{Command: name}, Count: -1, Kind: clustertest.Answer, Reply: "-ERR unknown command\r\n",
			})
		}
		client := c.Connect()
		client.AddHook(tenantHook)
		for range 3 {
			_, err := slotmesh.Update(asTenant(c.Context(), "acme"), client, batch.JSONCodec[int]{}, "n", 0, func(n int, _ bool) (int, error) { return n + 1, nil })
			require.NoError(c.T, err)
		}
		require.Equal(c.T, "3", c.Value("acme:n"))
	})
}
