//go:build integration

package clustertest_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestSetKeysAndFlush(t *testing.T) {
	ctx, c := t.Context(), clustertest.Start(t, clustertest.Config{Replicas: 1, Password: "secret"})
	keysAt := func(node int, slots ...uint16) []string {
		keys, err := c.Keys(ctx, c.Addrs()[node], slots...)
		require.NoError(t, err)
		return keys
	}
	for _, key := range []string{"{b}2", "{b}1", "f", "a"} {
		require.NoError(t, c.Set(ctx, key, "v"))
	}
	require.Equal(t, []string{"f", "{b}1", "{b}2"}, keysAt(0))
	require.Equal(t, []string{"{b}1", "{b}2"}, keysAt(3, hashtag.Slot("b")))
	require.NoError(t, c.BeginMigration(ctx, hashtag.Slot("b"), c.Addrs()[1]))
	require.NoError(t, c.Set(ctx, "{b}3", "v"))
	require.Equal(t, []string{"{b}3"}, keysAt(1))

	require.ErrorContains(t, c.Flush(ctx, c.Addrs()[3]), "READONLY")
	require.NoError(t, c.Flush(ctx, c.Addrs()[0]))
	require.Equal(t, []string{"a"}, slices.Concat(keysAt(0), keysAt(2), keysAt(3)))
	require.NoError(t, c.Kill(c.Addrs()[0]))
	require.NoError(t, c.Flush(ctx))
	require.Empty(t, slices.Concat(keysAt(1), keysAt(2)))
	_, err := c.Keys(ctx, c.Addrs()[1], hashtag.Slots)
	require.ErrorContains(t, err, "out of range")
}

// panickingTest turns a fatal error into a panic.
type panickingTest struct{ testing.TB }

func (panickingTest) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func TestWaitForNamesWhatDidNotHappen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.PanicsWithValue(t, "clustertest: waited 1m0s for rain", func() {
			clustertest.WaitFor(panickingTest{t}, "rain", func() bool { return false })
		})
	})
}

func TestSeedRepeatsRandomChoices(t *testing.T) {
	run := func(seed uint64) (story string) {
		bubble(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 1, InMemory: true, Seed: seed})
			addr := c.Addrs()[0]
			require.NoError(t, c.Jitter(addr, time.Second))
			for _, args := range [][]any{{"CLUSTER", "MYID"}, {"SADD", "s", "a", "b", "c", "d", "e", "f"}, {"SPOP", "s", 4}} {
				story += fmt.Sprintln(c.Do(t.Context(), addr, args...))
			}
			require.NoError(t, c.Promote(t.Context(), c.Addrs()[1]))
			story += fmt.Sprintln(time.Now(), c.Events())
		})
		return story
	}
	require.Equal(t, run(1), run(1))
	require.NotEqual(t, run(1), run(2))
}

func TestJitterAndBandwidthDelayReplies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 1, InMemory: true, Seed: 1})
		addr, value := c.Addrs()[0], strings.Repeat("v", 9991) // with RESP framing, the value takes 10,000 bytes
		require.NoError(t, c.Set(t.Context(), "k", value))
		w := dial(t, c, addr)
		timeGet := func() time.Duration {
			began := time.Now()
			w.exchange(encodeRequest("GET", "k"), 10_000)
			return time.Since(began)
		}
		require.NoError(t, c.Bandwidth(addr, 20_000))
		require.Equal(t, 500*time.Millisecond, timeGet())
		require.NoError(t, errors.Join(c.Bandwidth(addr, 0), c.Latency(addr, 10*time.Millisecond), c.Jitter(addr, 4*time.Millisecond)))
		first, second := timeGet(), timeGet()
		require.NotEqual(t, first, second)
		require.InDelta(t, 12*time.Millisecond, first, float64(2*time.Millisecond))
		require.InDelta(t, 12*time.Millisecond, second, float64(2*time.Millisecond))
	})
}

// This also checks for leaks: synctest fails the test if a goroutine is still running at the end.
func TestHeavy_HundredNodesServeKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 50, Replicas: 1, InMemory: true})
		client := c.Client(t)
		for i := range 200 {
			require.NoError(t, client.Set(t.Context(), strconv.Itoa(i), "v", 0).Err())
		}
		require.EqualValues(t, 200, client.DBSize(t.Context()).Val())
	})
}
