//go:build integration

package deployments_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// appendX appends an x to the value of a key. If `meanwhile` is set, it runs between the first read and its write.
func appendX(ctx context.Context, client *slotmesh.Client, key string, ttl time.Duration, meanwhile func()) (string, error) {
	return slotmesh.Update(ctx, client, batch.StringCodec{}, key, ttl, func(old string, found bool) (string, error) {
		if meanwhile != nil {
			meanwhile()
			meanwhile = nil
		}
		if !found {
			old = "new"
		}
		return old + "x", nil
	})
}

// largeValue is so large that Update compares it by its hash.
var largeValue = strings.Repeat("v", 128<<10)

func endUpdateWith(ctx context.Context, client *slotmesh.Client, key string, result error) (string, error) {
	return slotmesh.Update(ctx, client, batch.StringCodec{}, key, 0, func(string, bool) (string, error) { return "ignored", result })
}

func TestUpdateWorksOnEveryServer(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) { requireUpdates(c.Context(), c.T, c.Client) })
	t.Run("RESP2", func(t *testing.T) {
		harness.Run(t, func(c *harness.Cluster) {
			requireUpdates(c.Context(), c.T, c.Connect(func(o *slotmesh.Options) { o.Protocol = 2 }))
		})
	})
	for name, cfg := range map[string]realcluster.Config{"Kvrocks cluster": {}, "one Kvrocks": {Standalone: true}} {
		t.Run(name, func(t *testing.T) {
			ctx, _, client := onKvrocks(t, cfg)
			requireUpdates(ctx, t, client)
		})
	}
}

func requireUpdates(ctx context.Context, t *testing.T, client *slotmesh.Client) {
	const key = "updated"
	set := func(value string) func() {
		return func() { require.NoError(t, client.Set(ctx, key, value, 0).Err()) }
	}
	remove := func() { require.NoError(t, client.Del(ctx, key).Err()) }
	binary := strings.Repeat("\x00\xff\r\n", 1<<12)
	for name, test := range map[string]struct {
		before, meanwhile func()
		want              string
	}{
		"missing":             {remove, nil, "newx"},
		"empty":               {set(""), nil, "x"},
		"number":              {set("10"), nil, "10x"},
		"binary":              {set(binary), nil, binary + "x"},
		"large":               {set(largeValue), nil, largeValue + "x"},
		"large, changed":      {set(largeValue + "a"), set(largeValue + "b"), largeValue + "bx"},
		"large, deleted":      {set(largeValue), remove, "newx"},
		"changed":             {set("a"), set("b"), "bx"},
		"created":             {remove, set("b"), "bx"},
		"created empty":       {remove, set(""), "x"},
		"deleted":             {set("a"), remove, "newx"},
		"deleted while empty": {set(""), remove, "newx"},
	} {
		test.before()
		got, err := appendX(ctx, client, key, 0, test.meanwhile)
		require.NoError(t, err, name)
		require.True(t, got == test.want && client.Get(ctx, key).Val() == test.want, "%s: %.100q", name, got)
		require.EqualValues(t, -1, client.TTL(ctx, key).Val(), name)
	}

	_, err := appendX(ctx, client, key, time.Hour, nil)
	require.NoError(t, err)
	require.EqualValues(t, -1, client.TTL(ctx, key).Val(), "an existing key gets no time to live")
	remove()
	for _, ttl := range []time.Duration{time.Hour, 0, 5 * time.Hour} {
		_, err := appendX(ctx, client, key, ttl, nil)
		require.NoError(t, err)
		require.InDelta(t, time.Hour, client.TTL(ctx, key).Val(), float64(2*harness.Timeout), "the key keeps its first time to live")
	}

	require.NoError(t, client.Set(ctx, key, largeValue, time.Hour).Err())
	_, err = appendX(ctx, client, key, 0, nil)
	require.NoError(t, err)
	require.Positive(t, client.TTL(ctx, key).Val(), "a large value keeps it too")

	toList := func() { remove(); require.NoError(t, client.RPush(ctx, key, "element").Err()) }
	for range 2 { // the key changes its type before the write, and then has that type at the read
		_, err = appendX(ctx, client, key, 0, toList)
		require.ErrorContains(t, err, "WRONGTYPE")
		require.Equal(t, "list", client.Type(ctx, key).Val())
	}
	remove()

	set("a")()
	var seen []string
	_, err = slotmesh.Update(ctx, client, batch.StringCodec{}, key, 0, func(old string, _ bool) (string, error) {
		seen = append(seen, old)
		set("b")()
		return "", slotmesh.DeleteKey
	})
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, seen, "a deletion has conflicts too")
	require.Zero(t, client.Exists(ctx, key).Val())
}

func onPlainServer(t *testing.T, lines ...string) (context.Context, *realcluster.Cluster, *slotmesh.Client) {
	server := realcluster.Start(t, realcluster.Config{Standalone: true, ConfigLines: lines})
	client := slotmesh.NewClient(&redis.Options{Addr: server.Addrs()[0]})
	t.Cleanup(func() { _ = client.Close() })
	return within(t), server, client
}

// Each command that the server refuses is tried once.
func TestUpdateWithFewPermissions(t *testing.T) {
	const user = "user default on nopass ~* &* +@all "
	for name, test := range map[string]struct {
		lines    []string
		refusals int
	}{
		"no transactions": {[]string{user + "-@transaction -client"}, 0},
		"only EVAL":       {[]string{user + "-evalsha -@transaction -client"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, _, client := onPlainServer(t, test.lines...)
			var refusals refusalCounter
			client.AddHook(&refusals)
			requireUpdates(ctx, t, client)
			require.EqualValues(t, test.refusals, refusals.Load())
		})
	}
}

// A refusalCounter is a hook that counts the calls that the server forbids or does not know.
type refusalCounter struct{ atomic.Int64 }

func (r *refusalCounter) note(err error) error {
	if err != nil && (strings.Contains(err.Error(), "NOPERM") || strings.Contains(err.Error(), "unknown command")) {
		r.Add(1)
	}
	return err
}

func (r *refusalCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (r *refusalCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return r.note(next(ctx, cmd)) }
}

func (r *refusalCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return r.note(next(ctx, cmds)) }
}

func TestUpdateWithoutScripts(t *testing.T) {
	for name, lines := range map[string][]string{
		"ACL":     {"user default on nopass ~* &* +@all -@scripting"},
		"renamed": {`rename-command eval ""`, `rename-command evalsha ""`},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, _, client := onPlainServer(t, lines...)
			var refusals refusalCounter
			client.AddHook(&refusals)
			requireUpdates(ctx, t, client)
			require.EqualValues(t, 2, refusals.Load(), "EVALSHA and EVAL are tried once each")
		})
	}
}

// Newer servers have SET with IFEQ, but an older replica would drop that write.
func TestUpdateWithoutScriptsAndWatchWritesNothing(t *testing.T) {
	ctx, _, client := onPlainServer(t, "user default on nopass ~* &* +@all -@scripting -watch")
	require.NoError(t, client.Set(ctx, "k", "secret", 0).Err())
	for _, result := range []error{nil, slotmesh.DeleteKey} {
		_, err := endUpdateWith(ctx, client, "k", result)
		harness.RequireOutcome(t, err, slotmesh.ErrUnsupported, slotmesh.NotExecuted)
		require.ErrorContains(t, err, "+watch")
		require.NotContains(t, err.Error(), "secret")
		require.Equal(t, "secret", client.Get(ctx, "k").Val())
	}
}

// Kvrocks lets a key expire while a script runs. The test cannot choose that moment, so it tries many.
func TestUpdateLeavesNoKeyWithoutItsTimeToLive(t *testing.T) {
	ctx, _, client := onKvrocks(t, realcluster.Config{Standalone: true})
	for i := range 200 {
		require.NoError(t, client.Set(ctx, "k", largeValue, time.Duration(2+i%8)*time.Millisecond).Err())
		for exists := true; exists; {
			_, err := slotmesh.Update(ctx, client, batch.StringCodec{}, "k", time.Hour, func(old string, found bool) (string, error) {
				exists = found
				if !found {
					return "", slotmesh.SkipWrite
				}
				return old, nil
			})
			require.NoError(t, err)
			require.NotEqualValues(t, -1, client.PTTL(ctx, "k").Val())
		}
	}
}

func TestUpdateOfALargeValueNeedsNoMulti(t *testing.T) {
	ctx, _, client := onPlainServer(t)
	require.NoError(t, client.Set(ctx, "k", largeValue, 0).Err())
	for _, rule := range []string{"+multi", "-multi"} {
		require.NoError(t, client.Do(ctx, "acl", "setuser", "default", rule).Err())
		_, err := appendX(ctx, client, "k", 0, nil)
		require.NoError(t, err, rule)
	}
	got := client.Get(ctx, "k").Val()
	require.True(t, got == largeValue+"xx", "got %d bytes", len(got))
}

func TestUpdateWithoutPermissionToWrite(t *testing.T) {
	ctx, _, client := onPlainServer(t)
	require.NoError(t, client.MSet(ctx, "small", "a", "large", largeValue).Err())
	require.NoError(t, client.Do(ctx, "acl", "setuser", "default", "-set", "-del").Err())
	for _, key := range []string{"small", "large"} {
		before := client.Get(ctx, key).Val()
		for _, result := range []error{nil, slotmesh.DeleteKey} {
			_, err := endUpdateWith(ctx, client, key, result)
			require.True(t, redis.IsPermissionError(err), "%s: %v", key, err)
			require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
			require.False(t, errors.Is(err, slotmesh.ErrUnsupported), "no other command would help: %v", err)
		}
		require.True(t, before != "" && client.Get(ctx, key).Val() == before, "%s has changed", key)
	}
}

// A replica runs what its master has run, and only logs a command that it does not know. So Update must not use the
// conditions of newer servers if it has a choice.
func TestUpdateSendsNoConditionThatAnOlderReplicaLacks(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for value, write := range map[string]string{"small": "evalsha", largeValue: "eval"} {
			require.NoError(c.T, c.Client.Set(c.Context(), "k", value, 0).Err())
			var tap wiretap
			_, err := appendX(c.Context(), c.Connect(tap.use), "k", 0, nil)
			require.NoError(c.T, err)
			tap.check(c.T)
			sent := tap.sent()
			require.True(c.T, sent[write], write)
			require.False(c.T, sent["set"], "SET runs only in the script")
		}
	})
}

// A refusal inside the script has the same effect as that of a plain SET.
func TestUpdateWaitsWhileWritesAreRefused(t *testing.T) {
	t.Run("small", func(t *testing.T) { requireUpdateWaits(t, "a") })
	t.Run("large", func(t *testing.T) { requireUpdateWaits(t, largeValue) })
}

func requireUpdateWaits(t *testing.T, value string) {
	ctx, server, client := onPlainServer(t)
	do := func(args ...any) {
		_, err := server.Do(ctx, server.Addrs()[0], args...)
		require.NoError(t, err)
	}
	host, port, err := net.SplitHostPort(harness.SilentPort(t))
	require.NoError(t, err)
	for code, test := range map[string]struct{ begin, end []any }{
		"READONLY":   {[]any{"replicaof", host, port}, []any{"replicaof", "no", "one"}},
		"NOREPLICAS": {[]any{"config", "set", "min-replicas-to-write", 1}, []any{"config", "set", "min-replicas-to-write", 0}},
	} {
		do("set", "k", value)
		retries := client.Stats().Retries
		done := make(chan error, 1)
		refusing, resume := make(chan struct{}), make(chan struct{})
		go func() {
			_, err := appendX(ctx, client, "k", 0, func() { close(refusing); <-resume })
			done <- err
		}()
		<-refusing
		do(test.begin...)
		close(resume)
		require.Eventually(t, func() bool { return client.Stats().Retries > retries || len(done) > 0 }, harness.Timeout, time.Millisecond)
		do(test.end...)
		require.NoError(t, <-done, code)
		require.True(t, client.Get(ctx, "k").Val() == value+"x", "the value after %s", code)
	}
}

func TestUpdateWhenMemoryIsFull(t *testing.T) {
	ctx, _, client := onPlainServer(t)
	require.NoError(t, client.MSet(ctx, "k", "a", "large", largeValue).Err())
	require.NoError(t, client.ConfigSet(ctx, "maxmemory", "1").Err())
	for _, key := range []string{"k", "large", "missing"} {
		_, err := appendX(ctx, client, key, 0, nil)
		require.True(t, redis.HasErrorPrefix(err, "OOM "), "%v", err)
		require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
	}
	for _, key := range []string{"k", "large"} {
		_, err := endUpdateWith(ctx, client, key, slotmesh.DeleteKey)
		require.NoError(t, err)
		require.Zero(t, client.Exists(ctx, key).Val())
	}
}

func TestUpdateSendsALargeValueOnce(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		const size = 1 << 20
		require.NoError(c.T, c.Client.Set(c.Context(), "large", strings.Repeat("v", size), 0).Err())
		var tap wiretap
		_, err := appendX(c.Context(), c.Connect(tap.use), "large", 0, nil)
		require.NoError(c.T, err)
		tap.mu.Lock()
		defer tap.mu.Unlock()
		sent := 0
		for _, stream := range tap.streams {
			sent += stream.Len()
		}
		require.InDelta(c.T, size, sent, size/100)
	})
}
