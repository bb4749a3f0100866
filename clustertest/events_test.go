//go:build integration

package clustertest_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestLogOfAFailoverIsShortAndNamesRoles(t *testing.T) {
	failed := &failedTest{TB: t}
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(failed, clustertest.Config{Replicas: 1, Elect: true, InMemory: true, Seed: 1})
		require.NoError(t, c.Kill(c.Masters()[0]))
		require.NoError(t, c.WaitReady(t.Context()))
		c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}, Kind: clustertest.ResetReply})
		_, err := c.Do(t.Context(), c.Addrs()[3], "set", "{b}", "secret")
		require.Error(t, err)
		failed.cleanups[0]()
	})
	lines := strings.Split(regexp.MustCompile(`(?m)^\d\S+ `).ReplaceAllString(strings.TrimSpace(failed.logged), ""), "\n")
	require.Equal(t, []string{
		"the cluster is up: masters 3, replicas of each 1",
		"master A1 at 127.0.0.1:10000 was killed",
		"the cluster knows that master A1 has failed (FAIL)",
		"replica A2 at 127.0.0.1:10003 asks for votes to replace master A1 in epoch 4",
		"replica A2 replaces master A1 as master in epoch 4",
		"a fault at master A2: SET {b} runs, but its connection is reset",
	}, lines[1:])
}

func TestEventsNameOnlyTheFirstHitsOfAFaultAndNoPassword(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "auth"}, Kind: clustertest.Answer, Count: -1})
	for range 20 {
		_, err := c.Do(t.Context(), c.Addr(), "auth", "secret")
		require.NoError(t, err)
	}
	events := fmt.Sprint(c.Events())
	require.Equal(t, 5, strings.Count(events, "AUTH does not run"))
	require.NotContains(t, events, "secret")
}

// crashFirstMaster returns the replica that is elected, and how long that takes.
func crashFirstMaster(t *testing.T, replicas int, seed uint64) (winner string, took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Replicas: replicas, Elect: true, InMemory: true, Seed: seed})
		time.Sleep(20007 * time.Millisecond)
		killed := time.Now()
		require.NoError(t, c.Kill(c.Masters()[0]))
		clustertest.WaitFor(t, "a new master", func() bool { winner, _ = c.Owner(t.Context(), 0); return winner != "" })
		took = time.Since(killed)
	})
	return winner, took
}

func TestHeavy_SeedRepeatsTheWinnerOfAnElection(t *testing.T) {
	first, _ := crashFirstMaster(t, 2, 1)
	for range 5 {
		winner, _ := crashFirstMaster(t, 2, 1)
		require.Equal(t, first, winner)
	}
}

// With the default node timeout, redis-server 7.0.15 usually has a new master after 20 s.
func TestHeavy_ElectionAfterACrashTakesAsLongAsInRedis(t *testing.T) {
	const elections = 20
	var sum time.Duration
	for seed := range uint64(elections) {
		_, took := crashFirstMaster(t, 1, seed+1)
		sum += took
	}
	t.Log(sum / elections)
	require.Less(t, sum/elections, 22*time.Second)
}
