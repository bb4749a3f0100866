//go:build integration

package stateful_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// coldAndWarm runs a test twice: first without a connection to the node of the key, and then with an open one.
func coldAndWarm(t *testing.T, key string, test func(f *fixture)) {
	embedded(t, test)
	embedded(t, func(f *fixture) {
		f.warm("{" + key + "}opener")
		test(f)
	})
}

func TestFailedMissLeavesNoReservation(t *testing.T) {
	for _, kind := range []clustertest.FaultKind{clustertest.Answer, clustertest.Reset} {
		coldAndWarm(t, "k", func(f *fixture) {
			f.set("k", "v")
			f.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "get"}, Kind: kind, Reply: "-TRYAGAIN later\r\n"})
			require.Equal(f.T, "v", f.get("k"))
			pass(2 * time.Second)
			require.False(f.T, f.hits("k"))
			require.True(f.T, f.hits("k"))
		})
	}
}

func TestCancelledMissLeavesNoReservation(t *testing.T) {
	coldAndWarm(t, "k", func(f *fixture) {
		f.SetLatency(5 * time.Millisecond)
		require.ErrorIs(f.T, f.cached.Get(f.Within(time.Millisecond), "k").Err(), context.DeadlineExceeded)
		pass(time.Second)
		require.False(f.T, f.hits("k"))
		require.True(f.T, f.hits("k"))
		require.NoError(f.T, f.cached.Drain(f.Within(time.Second)), "no call counts as running")
	})
}

func TestCallerCannotChangeACachedValue(t *testing.T) {
	coldAndWarm(t, "k", func(f *fixture) {
		for _, size := range []int{0, 1, 64, 5000, 200_000, 64} {
			value := strings.Repeat("v", size)
			require.NoError(f.T, f.cached.Set(f.ctx, "k", value, 0).Err())
			pass(usualDelay)
			require.Equal(f.T, 1, f.sent(func() {
				for range 3 {
					cmd := f.cached.Get(f.ctx, "k")
					got, err := cmd.Bytes()
					require.NoError(f.T, err)
					require.Equal(f.T, value, string(got))
					require.Equal(f.T, []any{"get", "k"}, cmd.Args())
					clear(got)
					clear(cmd.Args())
				}
			}))
		}
	})
}

func TestValueOfOneByteMayBeModified(t *testing.T) {
	embedded(t, func(f *fixture) {
		f.set("k", "v")
		for _, bytes := range []func() ([]byte, error){
			f.Client.Get(f.ctx, "k").Bytes, f.Client.SetArgs(f.ctx, "k", "w", redis.SetArgs{Get: true}).Bytes,
		} {
			got, _ := bytes()
			require.Equal(f.T, "v", string(got))
			clear(got)
		}
	})
}

func TestGetUsesAReplacedCmdable(t *testing.T) {
	embedded(t, func(f *fixture) {
		f.set("k", "v")
		require.Equal(f.T, "v", text((&slotmesh.Client{Cmdable: f.Client}).Get(f.ctx, "k")))
		f.cached.Cmdable = f.Client
		require.Zero(f.T, f.sent(func() { require.Equal(f.T, "v", f.get("k")) }))
	})
}

// An invalidation must be processed in time even if it arrives just after a series of calls has ended.
func TestInvalidationAfterManyMissesIsSeenInTime(t *testing.T) {
	embedded(t, func(f *fixture) {
		key, other := harness.KeyIn(1, "k"), harness.KeyIn(1, "other")
		for misses := range 30 {
			f.set(key, "old")
			pass(usualDelay)
			f.warm(key)
			for range misses {
				pass(300 * time.Microsecond)
				other += "+"
				require.Equal(f.T, missing, f.get(other))
			}
			f.set(key, "new")
			pass(usualDelay)
			require.Equal(f.T, "new", f.get(key), misses)
		}
	})
}
