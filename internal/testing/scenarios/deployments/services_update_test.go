package deployments_test

import (
	"context"
	"errors"
	"net"
	"strings"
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

func endUpdateWith(ctx context.Context, client *slotmesh.Client, key string, result error) (string, error) {
	return slotmesh.Update(ctx, client, batch.StringCodec{}, key, 0, func(string, bool) (string, error) { return "ignored", result })
}

func TestUpdateWorksOnEveryServer(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) { requireUpdates(c.Context(), c.T, c.Client, true) })
	t.Run("RESP2", func(t *testing.T) {
		harness.Run(t, func(c *harness.Cluster) {
			requireUpdates(c.Context(), c.T, c.Connect(func(o *slotmesh.Options) { o.Protocol = 2 }), true)
		})
	})
	for name, cfg := range map[string]realcluster.Config{"Kvrocks cluster": {}, "one Kvrocks": {Standalone: true}} {
		t.Run(name, func(t *testing.T) {
			ctx, _, client := onKvrocks(t, cfg)
			requireUpdates(ctx, t, client, true)
		})
	}
}

func requireUpdates(ctx context.Context, t *testing.T, client *slotmesh.Client, deletes bool) {
	const key = "updated"
	set := func(value string) func() {
		return func() { require.NoError(t, client.Set(ctx, key, value, 0).Err()) }
	}
	remove := func() { require.NoError(t, client.Del(ctx, key).Err()) }
	binary := strings.Repeat("\x00\xff\r\n", 1<<14)
	for name, test := range map[string]struct {
		before, meanwhile func()
		want              string
	}{
		"missing":             {remove, nil, "newx"},
		"empty":               {set(""), nil, "x"},
		"number":              {set("10"), nil, "10x"},
		"binary":              {set(binary), nil, binary + "x"},
		"changed":             {set("a"), set("b"), "bx"},
		"created":             {remove, set("b"), "bx"},
		"created empty":       {remove, set(""), "x"},
		"deleted":             {set("a"), remove, "newx"},
		"deleted while empty": {set(""), remove, "newx"},
	} {
		test.before()
		got, err := appendX(ctx, client, key, 0, test.meanwhile)
		require.NoError(t, err, name)
		require.Equal(t, test.want, got, name)
		require.Equal(t, test.want, client.Get(ctx, key).Val(), name)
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

	toList := func() { remove(); require.NoError(t, client.RPush(ctx, key, "element").Err()) }
	for range 2 { // the key changes its type before the write, and then has that type at the read
		_, err = appendX(ctx, client, key, 0, toList)
		require.ErrorContains(t, err, "WRONGTYPE")
		require.Equal(t, "list", client.Type(ctx, key).Val())
	}
	remove()
	if !deletes {
		return
	}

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

func TestUpdateWithoutScripts(t *testing.T) {
	for name, line := range map[string]string{
		"ACL":     "user default on nopass ~* &* +@all -@scripting",
		"renamed": `rename-command eval ""`,
	} {
		t.Run(name, func(t *testing.T) {
			ctx, server, client := onPlainServer(t, line)
			requireAdvice := func(_ string, err error) {
				harness.RequireOutcome(t, err, slotmesh.ErrUnsupported, slotmesh.NotExecuted)
				require.ErrorContains(t, err, "use Watch")
				require.NotContains(t, err.Error(), "secret")
				require.Equal(t, "secret", client.Get(ctx, "k").Val())
			}
			require.NoError(t, client.Set(ctx, "k", "secret", 0).Err())
			requireAdvice(endUpdateWith(ctx, client, "k", slotmesh.DeleteKey))
			if !server.Version().AtLeast(realcluster.Valkey(8, 1), realcluster.Redis(8, 4)) {
				requireAdvice(appendX(ctx, client, "k", 0, nil))
				return
			}
			require.NoError(t, client.ConfigResetStat(ctx).Err())
			requireUpdates(ctx, t, client, false)
			require.Regexp(t, `errorstat_(NOPERM|ERR):count=1\r`, client.Info(ctx, "errorstats").Val(), "EVAL is tried once")
		})
	}
}

func TestUpdateWithoutPermissionToWrite(t *testing.T) {
	ctx, _, client := onPlainServer(t)
	require.NoError(t, client.Set(ctx, "k", "a", 0).Err())
	require.NoError(t, client.Do(ctx, "acl", "setuser", "default", "-set").Err())
	_, err := appendX(ctx, client, "k", 0, nil)
	require.Error(t, err)
	require.False(t, errors.Is(err, slotmesh.ErrUnsupported), "Watch would not help: %v", err)
	require.Equal(t, "a", client.Get(ctx, "k").Val())
}

// A refusal inside the script has the same effect as that of a plain SET.
func TestUpdateWaitsWhileWritesAreRefused(t *testing.T) {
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
		do("set", "k", "a")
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
		require.Equal(t, "ax", client.Get(ctx, "k").Val(), code)
	}
}

func TestUpdateWhenMemoryIsFull(t *testing.T) {
	ctx, _, client := onPlainServer(t)
	require.NoError(t, client.Set(ctx, "k", "a", 0).Err())
	require.NoError(t, client.ConfigSet(ctx, "maxmemory", "1").Err())
	for _, key := range []string{"k", "missing"} {
		_, err := appendX(ctx, client, key, 0, nil)
		require.True(t, redis.HasErrorPrefix(err, "OOM "), "%v", err)
		require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
	}
	_, err := endUpdateWith(ctx, client, "k", slotmesh.DeleteKey)
	require.NoError(t, err)
	require.Zero(t, client.Exists(ctx, "k").Val())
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
