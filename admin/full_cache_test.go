//go:build integration

package admin_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/slotmap"
)

// fullCache returns two masters that evict keys if anything takes more memory than a few connections do. The second has
// one stray key.
func fullCache(t *testing.T, config ...string) *bed {
	b := shape{Masters: 2, Config: config}.Real(t)
	b.Fill(append(testbed.Keys(2000), testbed.Key(0, 0)))
	b.Open(0, b.Masters[0], b.Masters[1], testbed.Key(0, 0))
	for _, addr := range b.Masters {
		b.Do(addr, "CLUSTER", "SETSLOT", 0, "STABLE")
		b.Do(addr, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
		b.Do(addr, "CONFIG", "SET", "maxmemory", b.Info(addr).Int("used_memory")+400<<10)
	}
	return b
}

func requireNoEviction(b *bed) {
	b.Helper()
	for _, addr := range b.Masters {
		require.Zero(b, b.Info(addr).Int("evicted_keys"), addr)
	}
}

func TestLookAtAFullCacheFindsStrayKeysAndEvictsNone(t *testing.T) {
	t.Parallel()
	b := fullCache(t)
	h := b.Health()
	requireNoEviction(b)
	require.Regexp(t, b.Masters[1]+` \S+ has 1 keys in slots that it does not own`, h.String())
	require.NotContains(t, h.String(), "not checked")

	plan, err := b.Admin.Fix(t.Context(), admin.FixOptions{})
	require.NoError(t, err)
	require.Contains(t, plan.String(), "stray keys")
	_, err = b.Admin.Metrics(t.Context())
	require.NoError(t, err)
	_, err = b.Admin.Skew(t.Context(), admin.SkewOptions{})
	require.NoError(t, err)
	requireNoEviction(b)
}

// The transaction of the search needs more memory than the node allows its clients.
func TestHealthFindsStrayKeysDespiteALimitForClients(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
	t.Parallel()
	b := fullCache(t)
	holder := b.Masters[1]
	b.Do(holder, "CONFIG", "SET", "maxmemory", 0, "maxmemory-clients", "500kb")
	for range 2 {
		require.True(t, testbed.Finds(b.Health(), "stray-keys"))
	}
	require.LessOrEqual(t, b.Info(holder).Int("evicted_clients"), int64(1))
}

func TestHealthSaysThatItCannotSearchAFullCacheWhoseKeysChange(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	t.Parallel()
	b := fullCache(t)
	holder, key := b.Masters[1], testbed.Key(16000, 0)
	b.Do(holder, "SET", key, 0)
	a := b.Watched(func(request []byte) {
		if bytes.Contains(request, []byte("COUNTKEYSINSLOT")) {
			_, err := b.Server(holder).Do(t.Context(), holder, "INCR", key)
			assert.NoError(t, err)
		}
	})
	for range 2 { // the second check relies on the search of the first
		h := mustHealth(b, a)
		require.False(t, testbed.Finds(h, "stray-keys"))
		require.Contains(t, h.String(), "\nnot checked: stray keys at "+holder)
	}
	require.Contains(t, request(admin.Handler(a, admin.HandlerOptions{}), "GET", "state").Body.String(), `"note":"not checked`)

	b.Do(b.Masters[0], "CONFIG", "SET", "maxmemory", 0) // a move needs room at its target
	b.Apply(a.Fix(t.Context(), admin.FixOptions{}))
	b.RequireKeys([]string{testbed.Key(0, 0)})
	requireNoEviction(b)
}

// The key expires after its slot was counted, and before the total is read. That is no write.
func TestKeyThatExpiresDuringTheSearchHidesNoStrayKey(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	t.Parallel()
	b := fullCache(t)
	holder, key := b.Masters[1], testbed.Key(8192, 0)
	b.Do(holder, "DEBUG", "SET-ACTIVE-EXPIRE", 0)
	b.Do(holder, "SET", key, 1, "PX", 1)
	a := b.Before(1, "12000", func() {
		assert.Eventually(t, func() bool {
			found, _ := b.Server(holder).Do(t.Context(), holder, "EXISTS", key)
			return found == int64(0)
		}, time.Minute, time.Millisecond)
	})
	require.Contains(t, mustHealth(b, a).String(), "not checked")
}

// A reply counts toward maxmemory until it is sent. The limit makes a large one fail, however fast the network is.
func TestTrafficOfSlotsComesInSmallReplies(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 2), realcluster.Valkey(8, 1))
	t.Parallel()
	b := shape{Masters: 1, Config: []string{"cluster-slot-stats-enabled yes", "client-output-buffer-limit normal 100kb 0 0"}}.Real(t)
	b.Fill(testbed.Keys(10))
	key := testbed.Key(16000, 0)
	a := b.Watched(func([]byte) {
		_, _ = b.Server(b.Masters[0]).Do(t.Context(), b.Masters[0], "SET", key, strings.Repeat("x", 1<<16))
	})
	skew, err := a.Skew(t.Context(), admin.SkewOptions{})
	require.NoError(t, err)
	require.EqualValues(t, 16000, skew.HotSlots[0].Slot)
}

// While a plan is made, each of the full masters seems to hide the key that the dead target has received.
func TestPlanFindsTheSuccessorOfADeadTargetAmongFullCaches(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	t.Parallel()
	b := shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Real(t)
	source, target, successor := b.Masters[1], b.Masters[0], b.Replicas[0]
	masters, keys := []string{successor, source, b.Masters[2]}, []string{testbed.Key(8192, 0), testbed.Key(8192, 1)}
	check := b.Fill(keys)
	b.Open(8192, source, target, keys[0])
	b.AwaitReplicas()
	b.Kill(target)
	b.AwaitHealth(func(h *admin.Health) bool {
		return strings.Contains(h.String(), "(FAIL at ") && !testbed.Finds(h, "master-down", "cluster-down", "disagreement")
	})
	onMasters := func(args ...any) {
		for _, addr := range masters {
			b.Do(addr, args...)
		}
	}
	for _, addr := range masters {
		b.Do(addr, "CONFIG", "SET", "maxmemory", b.Info(addr).Int("used_memory")+2<<20)
	}
	a := b.Watched(func(request []byte) {
		if bytes.Contains(request, []byte("COUNTKEYSINSLOT")) {
			for i, addr := range masters {
				_, _ = b.Server(addr).Do(t.Context(), addr, "INCR", testbed.Key(100+6000*i, 0))
			}
		}
	})
	opts := admin.FixOptions{AllowEviction: true}

	onMasters("ACL", "SETUSER", "default", "-cluster|shards")
	_, err := a.Fix(t.Context(), opts)
	require.ErrorContains(t, err, "allow +cluster|shards")
	_, err = a.Fix(t.Context(), admin.FixOptions{MoveOptions: opts.MoveOptions, GiveUp: []slotmap.Range{{First: 8192, Last: 8192}}})
	require.NoError(t, err)

	onMasters("ACL", "SETUSER", "default", "+cluster|shards")
	plan, err := a.Fix(t.Context(), opts)
	require.NoError(t, err)
	require.Regexp(t, `finish the move of slot 8192 from \S+ \S+ to `+successor, plan.String())
	b.Apply(plan, nil)
	check()
}
