//go:build integration

package failures_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// These are the limits that docs/reference/retries.md states.
const (
	writeGrace      = 100 * time.Millisecond
	longPollTimeout = time.Second
	longPollGrace   = 750 * time.Millisecond // how long a step that is overdue still waits
	readTimeout     = 5 * time.Second
)

// cancelAfter cancels a call after d. It returns how much longer the call took, and its error.
func cancelAfter(c *harness.Cluster, d time.Duration, call func(ctx context.Context) error) (late time.Duration, err error) {
	ctx, cancel := context.WithCancel(c.T.Context())
	defer cancel()
	end := time.Now().Add(d)
	time.AfterFunc(d, cancel)
	err = call(ctx)
	return time.Since(end), err
}

// expireAfter is like cancelAfter, with a deadline.
func expireAfter(c *harness.Cluster, d time.Duration, call func(ctx context.Context) error) (late time.Duration, err error) {
	ctx, cancel := context.WithTimeout(c.T.Context(), d)
	defer cancel()
	end := time.Now().Add(d)
	err = call(ctx)
	return time.Since(end), err
}

func popFirst(c *harness.Cluster) func(ctx context.Context) error {
	return func(ctx context.Context) error { return pop(ctx, c)[0] }
}

func clusterClient(c *harness.Cluster, strict bool) *slotmesh.Client {
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Masters(), Dialer: c.Dialer, ContextTimeoutEnabled: strict})
	c.T.Cleanup(func() { _ = client.Close() })
	return client
}

func TestSentWriteWaitsForItsReply(t *testing.T) {
	for name, test := range map[string]struct {
		connect            func(c *harness.Cluster) *slotmesh.Client
		cancelled, expired bool // whether the write waits
	}{
		"no WriteGrace":         {connect: func(c *harness.Cluster) *slotmesh.Client { return c.Connect(harness.NoWriteGrace) }},
		"NewWith":               {func(c *harness.Cluster) *slotmesh.Client { return c.Client }, true, true},
		"NewClusterClient":      {func(c *harness.Cluster) *slotmesh.Client { return clusterClient(c, false) }, true, true},
		"ContextTimeoutEnabled": {func(c *harness.Cluster) *slotmesh.Client { return clusterClient(c, true) }, true, false},
		"NewUniversalClient": {func(c *harness.Cluster) *slotmesh.Client {
			client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: c.Masters(), Dialer: c.Dialer})
			c.T.Cleanup(func() { _ = client.Close() })
			return client
		}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				client, key := test.connect(c), harness.KeyOn(0, "n")
				require.Equal(c.T, !test.expired, client.Options().ContextTimeoutEnabled)
				c.SetLatency(5 * time.Millisecond)
				check := func(waits bool, cause, err error) {
					if waits {
						require.NoError(c.T, err)
					} else {
						harness.RequireOutcome(c.T, err, cause, routing.Unknown)
					}
				}
				for _, increment := range harness.Increments {
					call := func(ctx context.Context) error { return increment(ctx, client, key) }
					require.NoError(c.T, call(c.Context()))
					_, err := expireAfter(c, time.Millisecond, call)
					check(test.expired, context.DeadlineExceeded, err)
					require.NoError(c.T, call(c.Context()))
					_, err = cancelAfter(c, time.Millisecond, call)
					check(test.cancelled, context.Canceled, err)
				}
			})
		})
	}
}

func TestGraceIsOnlyForSentWritesAndDoesNotAddUp(t *testing.T) {
	key := harness.KeyOn(0, "n")
	for name, test := range map[string]struct {
		before func(c *harness.Cluster)
		call   func(ctx context.Context, c *harness.Cluster) []error
		late   time.Duration
		want   routing.Outcome
	}{
		"write": {before: pauseFirst, call: incr, late: writeGrace},
		"three silent nodes": {before: pauseAll, late: writeGrace, call: func(ctx context.Context, c *harness.Cluster) []error {
			cmds, _ := c.Client.Pipelined(ctx, incrs(0, 1, 2))
			return errs(cmds)
		}},
		"MSET": {before: pauseAll, late: writeGrace, call: func(ctx context.Context, c *harness.Cluster) []error {
			return []error{c.Client.MSet(ctx, key, 1, harness.KeyOn(1, "n"), 1).Err()}
		}},
		"read": {before: pauseFirst, call: get},
		"PING": {before: pauseAll, call: func(ctx context.Context, c *harness.Cluster) []error {
			return []error{c.Client.Ping(ctx).Err()}
		}},
		"XREAD after a write": {call: func(ctx context.Context, c *harness.Cluster) []error {
			cmds, _ := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.Incr(ctx, key)
				p.XRead(ctx, &redis.XReadArgs{Streams: []string{harness.KeyOn(0, "stream"), "$"}})
				return nil
			})
			return errs(cmds[1:])
		}},
		"unsent": {before: pauseAndFillBuffers, call: incr, want: routing.NotExecuted},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				c.Fill()
				c.OpenConnections(c.Client)
				run(c, test.before)
				late, _ := cancelAfter(c, time.Millisecond, func(ctx context.Context) error {
					for _, err := range test.call(ctx, c) {
						harness.RequireOutcome(c.T, err, context.Canceled, test.want)
					}
					return nil
				})
				require.Equal(c.T, test.late, late)
				resumeAll(c)
				c.Callers.Wait()
			})
		})
	}
}
