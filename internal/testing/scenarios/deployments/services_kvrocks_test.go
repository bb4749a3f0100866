//go:build integration

package deployments_test

import (
	"context"
	"fmt"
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
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func onKvrocks(t *testing.T, cfg realcluster.Config) (context.Context, *realcluster.Cluster, *slotmesh.Client) {
	servers := realcluster.StartKvrocks(t, cfg)
	client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: servers.Addrs()[:1]})
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(func() { cancel(); _ = client.Close() })
	return ctx, servers, client
}

func TestKvrocksRunsModuleCommandsAcrossSlots(t *testing.T) {
	for name, cfg := range map[string]realcluster.Config{"cluster": {}, "one server": {Standalone: true}} {
		t.Run(name, func(t *testing.T) {
			ctx, _, client := onKvrocks(t, cfg)
			var docs []batch.Document
			var keys []string
			for i := range 30 {
				keys = append(keys, fmt.Sprint("doc:", i))
				docs = append(docs, batch.Document{Key: keys[i], Path: "$", JSON: fmt.Sprintf(`{"n":%d}`, i)})
			}
			_, err := batch.JSONMSet(ctx, client, docs)
			require.NoError(t, err)
			values, err := batch.JSONMGet(ctx, client, append(keys, "missing"), "$.n")
			require.NoError(t, err)
			for i := range keys {
				value, _ := values.At(i)
				require.Equal(t, fmt.Sprintf("[%d]", i), value)
			}
			_, found := values.At(len(keys))
			require.False(t, found)
			require.Equal(t, []any{"[1]", "[2]", nil}, client.JSONMGet(ctx, "$.n", "doc:1", "doc:2", "missing").Val())

			scan := client.Scan(ctx, 0, "", 7).Iterator()
			scanned := slices.Collect(scan.Vals(ctx))
			require.NoError(t, scan.Err())
			require.ElementsMatch(t, keys, scanned)

			others, err := batch.MGet(ctx, client, keys[:1])
			require.NoError(t, err)
			require.NoError(t, others.Err(0), "a key of another type counts as missing")

			for _, key := range []string{"a", "b", "c"} { // one on each master
				require.NoError(t, client.BFAdd(ctx, "{"+key+"}filter", "member").Err())
				require.True(t, client.BFExists(ctx, "{"+key+"}filter", "member").Val())
			}
		})
	}
}

// At the end of a migration, Kvrocks refuses writes with a TRYAGAIN in its own words.
func TestKvrocksMovesASlotWithoutErrors(t *testing.T) {
	ctx, servers, client := onKvrocks(t, realcluster.Config{})
	const tag = "{b}" // on the first master
	slot, source := hashtag.Slot(tag), servers.Addrs()[0]
	var counted atomic.Int64
	load, stop := context.WithCancel(ctx)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for _, write := range []func() error{
		func() error { defer counted.Add(1); return client.Incr(ctx, tag+"n").Err() },
		func() error {
			defer counted.Add(1)
			return client.Eval(ctx, "return redis.call('incr', KEYS[1])", []string{tag + "n"}).Err()
		},
		func() error { return client.JSONSet(ctx, tag+"doc", "$", "1").Err() },
	} {
		callers.Go(func() {
			for load.Err() == nil && assert.NoError(t, write()) {
			}
		})
	}
	eventually := func(holds func() bool) { require.Eventually(t, holds, harness.Timeout, 5*time.Millisecond) }
	eventually(func() bool { return counted.Load() > 100 })
	_, err := servers.Do(ctx, source, "clusterx", "migrate", slot, realcluster.KvrocksID(1))
	require.NoError(t, err)
	eventually(func() bool {
		info, _ := servers.Do(ctx, source, "cluster", "info")
		return strings.Contains(fmt.Sprint(info), "migrating_state: success")
	})
	for _, addr := range []string{servers.Addrs()[1], servers.Addrs()[2], source} {
		_, err := servers.Do(ctx, addr, "clusterx", "setslot", slot, "node", realcluster.KvrocksID(1), 2)
		require.NoError(t, err)
	}
	eventually(func() bool { return client.SlotMap().Master(slot) == servers.Addrs()[1] })
	stop()
	callers.Wait()
	require.Equal(t, fmt.Sprint(counted.Load()), client.Get(ctx, tag+"n").Val())
}

// There, each SCRIPT LOAD makes the open WATCH of every client fail.
func TestKvrocksKeepsOthersWatchWhileTransactionsCallAScript(t *testing.T) {
	ctx, servers, other := onKvrocks(t, realcluster.Config{Standalone: true})
	for _, protocol := range []int{2, 3} {
		client := slotmesh.NewClient(&redis.Options{Addr: servers.Addrs()[0], Protocol: protocol})
		defer client.Close()
		sha, err := client.ScriptLoad(ctx, "return redis.call('incr', KEYS[1])").Result()
		require.NoError(t, err)
		require.NoError(t, other.Watch(ctx, func(tx *redis.Tx) error {
			_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.EvalSha(ctx, sha, []string{"n"}).Err() })
			require.NoError(t, err)
			_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "watched", 1, 0).Err() })
			return err
		}, "watched"), "RESP%d", protocol)
	}
}

func TestKvrocksGetsAScriptThatItHasReportedMissing(t *testing.T) {
	ctx, servers, other := onKvrocks(t, realcluster.Config{Standalone: true})
	client := slotmesh.NewClient(&redis.Options{Addr: servers.Addrs()[0]})
	defer client.Close()
	trusted, unused := client.ScriptLoad(ctx, "return 1").Val(), client.ScriptLoad(ctx, "return 2").Val()
	run := func(shas ...string) {
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			for _, sha := range shas {
				p.EvalSha(ctx, sha, []string{"n"})
			}
			return nil
		})
		require.NoError(t, err)
	}
	run(trusted)
	require.NoError(t, other.ScriptFlush(ctx).Err())
	run(trusted, unused) // the second script makes the client ask for both
}

func TestKvrocksReportsAConflictOfWatch(t *testing.T) {
	ctx, servers, other := onKvrocks(t, realcluster.Config{Standalone: true})
	for _, protocol := range []int{2, 3} {
		client := slotmesh.NewClient(&redis.Options{Addr: servers.Addrs()[0], Protocol: protocol})
		defer client.Close()
		require.Equal(t, redis.TxFailedErr, client.Watch(ctx, func(tx *redis.Tx) error {
			require.NoError(t, other.Incr(ctx, "n").Err())
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, "n").Err() })
			return err
		}, "n"), "RESP%d", protocol)
	}
}

// Kvrocks takes HELLO without a version for HELLO 2.
func TestKvrocksKeepsItsProtocolAfterTheQueryForMSetEX(t *testing.T) {
	ctx, _, client := onKvrocks(t, realcluster.Config{})
	require.NoError(t, client.HSet(ctx, "hash", "field", "value").Err())
	client.Do(ctx, "msetex", 1, "{hash}k", "v", "nx", "ex", 60)
	require.Equal(t, map[any]any{"field": "value"}, client.Do(ctx, "hgetall", "hash").Val())
}

func TestKvrocksGivesNoCallerAReplyThatAScriptArgumentHasForged(t *testing.T) {
	ctx, _, client := onKvrocks(t, realcluster.Config{Standalone: true})
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for range 50 {
				if i == 0 {
					client.Eval(ctx, "return redis.error_reply('INVALID ' .. ARGV[1])", nil, "x\r\n:-7\r\n>2\r\n+")
				} else if got, err := client.Eval(ctx, "return tonumber(ARGV[1])", nil, i).Int(); err != nil || got != i {
					t.Errorf("caller %d got %d, %v", i, got, err)
				}
			}
		})
	}
	all.Wait()
}
