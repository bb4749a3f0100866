//go:build integration

package clustertest_test

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

// recordingTB records what a cluster tells its test.
type recordingTB struct {
	testing.TB
	lines   []string
	cleanup func()
}

func (r *recordingTB) Cleanup(f func())  { r.cleanup = f }
func (r *recordingTB) Fatal(args ...any) { panic("fatal: " + fmt.Sprint(args...)) }
func (r *recordingTB) Logf(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func TestSelectorMatchesEachKeyOfARequest(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	client := c.Client(t)
	for _, tc := range []struct {
		args []any
		hits int
	}{
		{[]any{"eval", "return 1", 1, "k"}, 1},
		{[]any{"xreadgroup", "group", "g", "c", "streams", "k", ">"}, 1},
		{[]any{"mget", "{k}other", "k"}, 1},
		{[]any{"object", "encoding", "k"}, 1},
		{[]any{"echo", "k"}, 1},
		{[]any{"eval", "return 1", 0, "k"}, 0},
		{[]any{"set", "other", "k"}, 0},
	} {
		fault := c.Fault(clustertest.Fault{Match: clustertest.Selector{Key: "k"}})
		client.Do(t.Context(), tc.args...)
		require.Equal(t, tc.hits, fault.Hits(), "%v", tc.args)
		fault.Remove()
	}
}

func TestSelectorThatCannotMatchIsRefused(t *testing.T) {
	tb := &recordingTB{TB: t}
	c := clustertest.Start(tb, clustertest.Config{InMemory: true, Masters: 1})
	defer tb.cleanup()
	for _, command := range []string{"GET", "cluster", "Cluster Slots", "config get maxmemory", "debug sleep", "hexpire", "client setinfo", "my.get"} {
		c.Hold(clustertest.Selector{Command: command, Addr: c.Masters()[0]}).Release()
	}
	for _, command := range []string{"icnr", "cluster slot"} {
		want := fmt.Sprintf("fatal: clustertest: Selector.Command %q is not a command of Redis or Valkey", command)
		require.PanicsWithValue(t, want, func() { c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}}) })
	}
	require.Panics(t, func() { c.Hold(clustertest.Selector{Addr: "localhost:1"}) })

	alone, err := clustertest.New(clustertest.Config{InMemory: true, Masters: 1})
	require.NoError(t, err)
	defer alone.Close()
	require.Panics(t, func() { alone.Hold(clustertest.Selector{Command: "icnr"}) })
}

func TestFaultThatWasNeverAppliedIsLogged(t *testing.T) {
	tb := &recordingTB{TB: t}
	c := clustertest.Start(tb, clustertest.Config{InMemory: true, Masters: 1})
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "get"}, Kind: clustertest.Answer})
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}}) // only counts requests
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Kind: clustertest.Reset}).Remove()
	require.Equal(t, "OK", c.Client(t).Get(t.Context(), "k").Val())
	tb.cleanup()
	require.Equal(t, []string{"clustertest: a Fault or Hold for {Addr: Command:incr Key: Client:} was never applied"}, tb.lines)
}

func TestFaultThatMissesACrossSlotCallSaysWhy(t *testing.T) {
	tb := &recordingTB{TB: t}
	c := clustertest.Start(tb, clustertest.Config{InMemory: true, Masters: 1})
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "MSET"}, Kind: clustertest.Reset})
	require.NoError(t, c.Client(t).MSet(t.Context(), "a", 1, "b", 2).Err())
	tb.cleanup()
	require.Len(t, tb.lines, 1)
	require.Contains(t, tb.lines[0], "was never applied: slotmesh sends keys in different slots as one SET each")
}

func TestReplicasAreTheOtherNodesOfAShard(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Masters: 2, Replicas: 2})
	addrs := c.Addrs()
	require.Equal(t, []string{addrs[3], addrs[5]}, c.Replicas(addrs[1]))
	require.NoError(t, c.Promote(t.Context(), addrs[3]))
	require.Equal(t, []string{addrs[1], addrs[5]}, c.Replicas(addrs[3]))
}

func TestCommandOfAModuleNamesClustertest(t *testing.T) {
	client := clustertest.Start(t, clustertest.Config{InMemory: true, Masters: 1, Version: "redis-8.0"}).Client(t)
	for _, args := range [][]any{{"JSON.SET", "k", "$", "1"}, {"bf.add", "k", "v"}, {"vcard", "k"}} {
		err := client.Do(t.Context(), args...).Err()
		require.ErrorContains(t, err, "not supported by clustertest")
		require.True(t, redis.HasErrorPrefix(err, "unknown command"), "%v", err)
	}
}
