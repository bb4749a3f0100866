//go:build integration

package clustertest

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func eachDeployment(t *testing.T, test func(t *testing.T, cfg Config)) {
	for name, cfg := range map[string]Config{
		"cluster":    {},
		"twoMasters": {Masters: 2, Replicas: 2, Managed: NoAdmin},
		"plain":      {Standalone: true},
		"sentinel":   {Sentinels: 3},
	} {
		t.Run(name, func(t *testing.T) { test(t, cfg) })
	}
}

func TestShardComesBackEmptyAndWorks(t *testing.T) {
	eachDeployment(t, func(t *testing.T, cfg Config) {
		passWith(t, SimOptions{Cluster: cfg, RestartEmpty: true}, "GET:1:crash-empty:20s", func(t *Sim) {
			ctx, client := t.Context(), t.Client()
			require.NoError(t, client.Set(ctx, "prepared", 1, 0).Err())
			t.Go(func() { client.Get(ctx, "prepared") })
			t.Settle()
			require.ErrorIs(t, client.Get(ctx, "prepared").Err(), redis.Nil)
			require.NoError(t, client.Set(ctx, "prepared", 1, 0).Err())
		})
	})
}

func TestFullMasterRefusesWritesButKeepsItsKeys(t *testing.T) {
	eachDeployment(t, func(t *testing.T, cfg Config) {
		cfg.Parameters = map[string]string{"maxmemory-policy": "volatile-lru"}
		passWith(t, SimOptions{Cluster: cfg, FullMemory: true}, "INCR:1:oom:20s", func(t *Sim) {
			ctx, client := t.Context(), t.Client()
			require.NoError(t, client.Set(ctx, "n", 1, time.Hour).Err())
			t.Go(func() {
				require.ErrorContains(t, client.Incr(ctx, "n").Err(), "OOM")
				require.ErrorContains(t, client.Eval(ctx, "return redis.call('incr', KEYS[1])", []string{"n"}).Err(), "OOM")
				require.EqualValues(t, 1, client.Del(ctx, "n").Val())
			})
			t.Settle()
			require.NoError(t, client.Incr(ctx, "n").Err())
		})
	})
}

func TestEvictionFollowsThePolicy(t *testing.T) {
	evicted := func(t *testing.T, cfg Config, ttl time.Duration) (missing bool, story string) {
		story = passWith(t, SimOptions{Cluster: cfg, FullMemory: true}, "MGET:1:evict:0s", func(t *Sim) {
			ctx, client := t.Context(), t.Client()
			require.NoError(t, client.Set(ctx, "{a}second", 1, ttl).Err())
			t.Go(func() { missing = client.MGet(ctx, "{a}first", "{a}second").Val()[1] == nil })
		})
		return missing, story
	}
	eachDeployment(t, func(t *testing.T, cfg Config) {
		missing, story := evicted(t, cfg, time.Hour)
		require.True(t, missing)
		require.Regexp(t, `FAULT: master \w+ evicts \{a\}second just before this command\n.*MGET`, story)
	})
	cfg := Config{Standalone: true}
	missing, story := evicted(t, cfg, 0)
	require.False(t, missing)
	require.NotContains(t, story, "FAULT")

	cfg.Parameters = map[string]string{"maxmemory-policy": "allkeys-lru"}
	missing, _ = evicted(t, cfg, 0)
	require.True(t, missing)

	for policy, impossible := range map[string]string{"noeviction": "GET:1:evict:0s", "allkeys-lfu": "GET:1:oom:1s"} {
		cfg.Parameters["maxmemory-policy"] = policy
		_, err := parseFaults(impossible, SimOptions{Cluster: cfg, FullMemory: true}.faultKinds())
		require.Error(t, err, policy)
	}
}
