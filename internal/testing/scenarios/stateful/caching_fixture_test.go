//go:build integration

package stateful_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// These limits are the guarantees given in docs/reference/reads.md.
const (
	usualDelay   = 4 * time.Millisecond
	lease        = 2 * time.Second
	missingAge   = 5 * time.Second
	refreshEvery = 5 * time.Second
)

// missing stands for the value of a key that does not exist.
const missing = "(nil)"

// A fixture holds the caching client under test, in the field `cached`. The field Cluster.Client is a second client,
// without a cache. Tests use that second client to simulate other processes.
type fixture struct {
	*harness.Cluster
	ctx    context.Context
	cached *slotmesh.Client
	wire   *wire
}

func newFixture(c *harness.Cluster, change ...func(*slotmesh.Options)) *fixture {
	f := &fixture{Cluster: c, ctx: c.T.Context(), wire: newWire(c)}
	f.cached = c.Connect(func(o *slotmesh.Options) {
		o.Cache, o.Dialer, o.ClientName = &slotmesh.CacheOptions{MaxAge: time.Hour, Missing: true}, f.wire.dial, "cached"
		for _, apply := range change {
			apply(o)
		}
	})
	return f
}

// embedded runs a test in virtual time.
func embedded(t *testing.T, test func(f *fixture), change ...func(*slotmesh.Options)) {
	harness.Embedded(t, func(c *harness.Cluster) { test(newFixture(c, change...)) })
}

// everywhere runs a test on both embedded nodes and real servers. The test must not require cache hits.
// Real servers run in real time, so a stall of the machine can turn any hit into a miss.
func everywhere(t *testing.T, test func(f *fixture)) {
	harness.Run(t, func(c *harness.Cluster) { test(newFixture(c, harness.RetryForever)) })
}

// pass advances the virtual clock by d.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// set writes a key without using the caching client, as another process would.
func (f *fixture) set(key, value string) {
	f.T.Helper()
	require.NoError(f.T, f.Client.Set(slotmesh.Idempotent(f.ctx), key, value, 0).Err())
}

// get reads a key through the caching client. It returns the value, "(nil)" for a missing key, or the error text.
func (f *fixture) get(key string) string { return text(f.cached.Get(f.ctx, key)) }

func text(cmd *redis.StringCmd) string {
	switch value, err := cmd.Result(); err {
	case nil:
		return value
	case redis.Nil:
		return missing
	default:
		return err.Error()
	}
}

// sent returns the number of commands that the client sends during a call.
func (f *fixture) sent(call func()) int {
	before := f.cached.Stats().Commands
	call()
	return int(f.cached.Stats().Commands - before)
}

func (f *fixture) hits(key string) bool { return f.sent(func() { f.get(key) }) == 0 }

// warm reads the keys until they are cached.
func (f *fixture) warm(keys ...string) {
	f.T.Helper()
	for _, key := range keys {
		f.Eventually("a hit", func() bool { return f.hits(key) })
	}
}

// cache gives each key the value "old", and caches it.
func (f *fixture) cache(keys ...string) {
	f.T.Helper()
	for _, key := range keys {
		f.set(key, "old")
	}
	f.warm(keys...)
}

func (f *fixture) await(key, value string) {
	f.T.Helper()
	f.Eventually("the value "+value, func() bool { return f.get(key) == value })
}
