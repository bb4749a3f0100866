//go:build integration

package admin_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestKilledImportCopiesAllAndTellsDifferences(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3}.Run(t, func(b *bed) {
		ctx, client, source, keys := b.Context(), b.Client(), b.Another(shape{Masters: 2}), testbed.Keys(400)
		source.Fill(keys)
		fillTypes(source)
		imported, err := source.Client().Keys(ctx, "*").Result()
		require.NoError(b, err)
		stop := b.Load(hashtag.Slots)
		for b.Kills < kills(1) {
			require.NoError(b, client.Del(ctx, imported...).Err())
			b.Interrupt(2, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				return a.Import(ctx, source.ClientOptions(), admin.ImportOptions{})
			}, nil)
			b.RequireKeys(keys)
			requireTypes(b)
		}
		stop()
		require.NoError(b, client.Del(ctx, client.Keys(ctx, "{*").Val()...).Err()) // delete the counters that the background load wrote
		for _, cmd := range [][]any{{"DEL", "set"}, {"HSET", "large", "a", 1}, {"EXPIRE", "list", 999}, {"XACK", "stream", "group", "1-1"}, {"SET", "own", 1}} {
			require.NoError(b, client.Do(ctx, cmd...).Err())
		}
		for _, missing := range []int64{1, 0} {
			var found *admin.DifferenceError
			require.ErrorAs(b, b.Try(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{CompareOnly: missing == 1})), &found)
			require.Equal(b, []int64{missing, 3}, []int64{found.Missing, found.Different})
		}
		require.NoError(b, client.FunctionLoadReplace(ctx, strings.Replace(library, "42", "41", 1)).Err())
		for _, deletes := range []bool{false, true} {
			notes := b.Apply(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{Replace: true, DeleteExtra: deletes}))
			require.Equal(b, "own", notes[0].Key)
			require.Equal(b, deletes, client.Exists(ctx, "own").Val() == 0)
		}
		early, err := b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{DeleteExtra: true})
		require.NoError(b, err)
		require.NoError(b, source.Client().FlushAll(ctx).Err())
		require.ErrorIs(b, early.Run(ctx, nil), admin.ErrDataAtRisk)
		requireTypes(b)
	})
}

// This test follows the steps in docs/operating/admin.md for moving an application to another cluster. During the first step,
// clients write to both the source and the target.
func TestKilledImportUnderWritesEndsWithEqualSides(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3}.Run(t, func(b *bed) {
		ctx, client, source, keys := b.Context(), b.Client(), b.Another(shape{Masters: 2}), testbed.Keys(600)
		sourceClient := source.Client()
		churned, edited, still := keys[:100], keys[100:200], keys[200:]
		source.Fill(keys)
		copyUnderWrites := func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
			plan, err := a.Import(ctx, source.ClientOptions(), admin.ImportOptions{Match: "key:*"})
			if err == nil {
				err = plan.Run(ctx, func(p admin.Progress) { assert.NotContains(b, still, p.Key, p.Note) })
			}
			if _, differs := errors.AsType[*admin.DifferenceError](err); differs {
				err = nil
			}
			return new(admin.Plan), err
		}
		catchUp := func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
			return a.Import(ctx, source.ClientOptions(), admin.ImportOptions{Match: "key:*", Replace: true, DeleteExtra: true})
		}
		stop := b.Load(hashtag.Slots) // the keys of this load do not match "key:*", so DeleteExtra must keep them
		for first, second := 0, 0; min(first, second) < kills(2); {
			require.NoError(b, client.Del(ctx, keys...).Err())
			churn, edits := source.Churn(churned), b.Edit(edited)
			first += b.Interrupt(4, copyUnderWrites, func() { churn.Step(); edits.Step() })
			churn.Stop()
			edits.Stop()
			b.RequireKeys(still)

			second += b.Interrupt(3, catchUp, nil)
			require.Equal(b, sourceClient.MGet(ctx, keys...).Val(), client.MGet(ctx, keys...).Val())
			b.RequireKeys(keys[len(churned):])
			for _, key := range churned {
				require.InDelta(b, sourceClient.TTL(ctx, key).Val(), client.TTL(ctx, key).Val(), float64(time.Minute), key)
			}
		}
		stop()
	})
}

func TestRateLimitOfImportDoesNotExtendTimesToLive(t *testing.T) {
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		source := b.Another(shape{Masters: 1})
		source.Do(source.Masters[0], "SET", "session", noise(30_000), "EX", 3600)
		opts := admin.ImportOptions{BytesPerSecond: 1000}
		b.Apply(b.Admin.Import(b.Context(), source.ClientOptions(), opts))
		require.InDelta(b, source.Do(source.Masters[0], "TTL", "session"), b.Do(b.Masters[0], "TTL", "session"), 1)
	})
}

func TestImportAcceptsTheOptionsOfAClientWithACache(t *testing.T) {
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		source, keys := b.Another(shape{Masters: 1}), testbed.Keys(3)
		source.Fill(keys)
		opts := source.ClientOptions()
		opts.Cache = &slotmesh.CacheOptions{}
		b.Apply(b.Admin.Import(b.Context(), opts, admin.ImportOptions{}))
		b.RequireKeys(keys)
	})
}

// If Import saw only the shard of that node, DeleteExtra would delete the keys of the other shards.
func TestImportNeverTakesANodeOfAClusterForAStandaloneServer(t *testing.T) {
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		source, keys := b.Another(shape{Masters: 2}), testbed.Keys(40)
		source.Fill(keys)
		b.Fill(keys)
		for _, replicas := range [][]string{nil, {source.Masters[1]}} {
			opts := source.ClientOptions()
			opts.Addrs, opts.Standalone, opts.ReplicaAddrs = source.Masters[:1], true, replicas
			b.Apply(b.Admin.Import(b.Context(), opts, admin.ImportOptions{Replace: true, DeleteExtra: true}))
			b.RequireKeys(keys)
		}
	})
}

// One master refuses commands for 30 s, so Import must send a pipeline again. The other master answers at once. The
// delay must not make the imported keys expire later.
func TestRetriesOfImportDoNotExtendTimesToLive(t *testing.T) {
	for _, command := range []string{"DUMP", "RESTORE"} {
		for name, deadline := range map[string]time.Duration{"without deadline": 0, "with deadline": time.Hour} {
			t.Run(command+" "+name, func(t *testing.T) {
				shape{Masters: 2, NodeTimeout: time.Hour}.Embedded(t, func(b *bed) {
					source, keys := b.Another(shape{Masters: 2, NodeTimeout: time.Hour}), []string{testbed.Key(0, 0), testbed.Key(16383, 0)}
					for i, key := range keys {
						source.Do(source.Masters[i], "SET", key, "value", "EX", 3600)
					}
					side := map[string]*bed{"DUMP": source, "RESTORE": b}[command]
					side.Options.Dialer = side.DialerBefore(1, command, func() {
						side.Do(side.Masters[0], "CONFIG", "SET", "cluster-require-full-coverage", "no")
						side.Do(side.Masters[0], "CLUSTER", "DELSLOTS", 0)
						time.AfterFunc(30*time.Second, func() { side.Do(side.Masters[0], "CLUSTER", "ADDSLOTS", 0) })
					})
					ctx, start := b.Context(), time.Now()
					if deadline > 0 {
						var cancel context.CancelFunc
						ctx, cancel = context.WithTimeout(ctx, deadline)
						defer cancel()
					}
					plan, err := b.NewAdmin(b.Options).Import(ctx, source.ClientOptions(), admin.ImportOptions{})
					require.NoError(b, err)
					require.NoError(b, plan.Run(ctx, nil))
					require.GreaterOrEqual(b, time.Since(start), 30*time.Second)
					for i, key := range keys {
						require.InDelta(b, source.Do(source.Masters[i], "TTL", key), b.Do(b.Masters[i], "TTL", key), 2)
					}
				})
			})
		}
	}
}
