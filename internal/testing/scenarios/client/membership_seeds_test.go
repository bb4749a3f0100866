//go:build integration

package client_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMajorityOfSeedsChoosesTheClusterEvenIfItIsSlower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		ours, theirs := n.start(clustertest.Config{Port: 7000}), n.start(clustertest.Config{Port: 8000, Masters: 5})
		for _, addr := range ours.Addrs() {
			require.NoError(t, ours.Latency(addr, 100*time.Millisecond))
		}
		for i := range 20 { // repeat, because the client asks the seeds in random order
			client := n.connect(slotmesh.Options{Addrs: slices.Concat(ours.Addrs(), theirs.Addrs()[:1+i%2])})
			require.NoError(t, client.Incr(t.Context(), key).Err())
		}
		requireOnlyHandshakes(t, theirs)
	})
}

func TestSeedsOfTwoClustersWithoutMajorityAreAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		n.start(clustertest.Config{Port: 7000})
		n.start(clustertest.Config{Port: 8000})
		err := harness.ConnectError(t, slotmesh.Options{Addrs: []string{"127.0.0.1:7000", "127.0.0.1:8000"}, Dialer: n.dial})
		const want = "the seeds belong to 2 different clusters, [127.0.0.1:7000] and [127.0.0.1:8000]: remove the wrong ones from Options.Addrs"
		require.EqualError(t, err, "refresh slot map: "+want)
	})
}

// The client connects to the seeds before it chooses a cluster, because it needs their slot maps. If a seed turns out
// to belong to another cluster, the connection to that seed must not be used for commands.
func TestConnectionToAnOutvotedSeedIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		ours, theirs := n.start(clustertest.Config{Port: 7000}), n.start(clustertest.Config{Port: 8000})
		require.NoError(t, ours.Latency(ours.Addrs()[1], 10*time.Millisecond))
		n.reuseAddress(ours, theirs)
		client := n.connect(slotmesh.Options{Addrs: ours.Addrs()})
		require.ErrorIs(t, client.BLPop(within(t, time.Second), 0, key).Err(), slotmesh.ErrForeignNode)
		requireOnlyHandshakes(t, theirs)
	})
}

func TestRecreatedClusterIsFollowedAfterTheDelay(t *testing.T) {
	for name, tc := range map[string]struct {
		option, delay time.Duration
		port          int
	}{
		"same addresses":  {0, 10 * time.Second, 7000},
		"other addresses": {0, 10 * time.Second, 8000},
		"short delay":     {time.Second, time.Second, 7000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				old := n.start(clustertest.Config{Port: 7000, Replicas: 1})
				seed := old.Addrs()[1]
				client := n.connect(slotmesh.Options{Addrs: []string{seed}, NewClusterAfter: tc.option})
				sub := client.SSubscribe(t.Context(), key)
				defer sub.Close()
				require.NoError(t, client.Incr(t.Context(), key).Err())
				require.NoError(t, old.Close())
				require.Error(t, client.Get(within(t, 20*time.Second), key).Err())

				recreated := n.start(clustertest.Config{Port: tc.port, Masters: 2})
				n.give(seed, host{recreated, recreated.Addrs()[1]})
				begun := time.Now()
				count, err := client.Incr(within(t, time.Minute), key).Result()
				require.NoError(t, err)
				require.EqualValues(t, 1, count)
				require.WithinRange(t, time.Now(), begun.Add(tc.delay), begun.Add(tc.delay+3*time.Second))
				_, newClusters := n.events()
				require.Equal(t, []slotmesh.NewCluster{{Seeds: []string{seed}}}, newClusters)
				require.Eventually(t, func() bool { return client.SPublish(t.Context(), key, "hi").Val() == 1 }, 5*time.Second, 100*time.Millisecond)
			})
		})
	}
}

func TestOtherClusterIsNotFollowed(t *testing.T) {
	for name, tc := range map[string]struct {
		seeds, dead int
		option      time.Duration
	}{
		"while it has only half of the seeds": {seeds: 2, dead: 3},
		"while one own node answers":          {seeds: 1, dead: 2},
		"if the option says never":            {seeds: 1, dead: 3, option: -1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				ours, theirs := n.start(clustertest.Config{Port: 7000}), n.start(clustertest.Config{Port: 8000})
				client := n.connect(slotmesh.Options{Addrs: ours.Addrs()[:tc.seeds], NewClusterAfter: tc.option})
				for _, addr := range ours.Addrs()[:tc.dead] {
					require.NoError(t, ours.Kill(addr))
				}
				n.reuseAddress(ours, theirs)
				require.ErrorIs(t, client.Incr(within(t, 40*time.Second), key).Err(), slotmesh.ErrForeignNode)

				first := ours.Addrs()[0]
				n.give(first, host{ours, first})
				require.NoError(t, ours.Restart(t.Context(), first))
				require.NoError(t, client.Incr(within(t, 2*time.Second), key).Err())
				requireOnlyHandshakes(t, theirs)
			})
		})
	}
}

func TestLateSeedsOutvoteTheClusterOfAMinority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		ours, theirs := n.start(clustertest.Config{Port: 7000}), n.start(clustertest.Config{Port: 8000})
		loading := ours.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "cluster"}, Count: -1, Kind: clustertest.Answer,
			Reply: "-LOADING Redis is loading the dataset in memory\r\n",
		})
		client := n.connect(slotmesh.Options{Addrs: append(ours.Addrs(), theirs.Addrs()[0])})
		time.Sleep(10 * time.Second) // does not really wait: the test runs in virtual time
		loading.Remove()
		time.Sleep(3 * time.Second) // does not really wait: the test runs in virtual time
		require.NoError(t, client.Incr(t.Context(), key).Err())
		requireOnlyHandshakes(t, theirs)
		_, newClusters := n.events()
		require.Equal(t, []slotmesh.NewCluster{{Seeds: ours.Addrs()}}, newClusters)
	})
}

func TestOldClusterThatAnswersAgainGetsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		old := n.start(clustertest.Config{Port: 7000, Masters: 1})
		client := n.connect(slotmesh.Options{Addrs: old.Addrs()})
		write := func() {
			require.NoError(t, client.Incr(t.Context(), key).Err())
			node, err := client.MasterForKey(t.Context(), key)
			require.NoError(t, err)
			require.NoError(t, node.Incr(t.Context(), key).Err())
		}
		write()
		require.NoError(t, old.Pause(old.Addrs()[0]))
		n.start(clustertest.Config{Port: 7000, Masters: 1})
		require.NoError(t, client.Exists(within(t, time.Minute), key).Err())
		require.NoError(t, old.Resume(old.Addrs()[0]))
		time.Sleep(2 * time.Second) // does not really wait: the test runs in virtual time
		write()
		require.Equal(t, "2", client.Get(t.Context(), key).Val())
	})
}
