//go:build integration

package mixedcluster

import (
	"math"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/bussim"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// On a busy machine, a real server may be delayed and send fewer gossip messages than predicted. The test therefore
// repeats the measurement until one result matches the simulation.
func TestSimulationPredictsTheGossipOfRealServers(t *testing.T) {
	t.Parallel()
	const timeout = 5 * time.Second
	sizes, soak := []int{10}, integration.Soak()
	if soak {
		sizes = append(sizes, 30)
	}
	for _, size := range sizes {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			c := realcluster.Start(t, realcluster.Config{Masters: size / 2, Replicas: 1, NodeTimeout: timeout})
			servers := connect(t, c.Kill, c.Addrs())
			predicted, err := bussim.Measure(size, timeout.Milliseconds(), 1)
			require.NoError(t, err)
			eventually(t, "the predicted number of messages", func() bool {
				start, before := time.Now(), messagesSent(servers)
				time.Sleep(timeout)
				rate := float64(messagesSent(servers)-before) / float64(size) / time.Since(start).Seconds()
				t.Logf("messages per node and second: %.1f, simulated %.1f", rate, predicted.Messages)
				return math.Abs(rate/predicted.Messages-1) < 0.25
			})
			if soak {
				compareFailover(t, servers, predicted, timeout)
			}
		})
	}
}

func messagesSent(servers []*node) (sum int) {
	for _, s := range servers {
		count, err := strconv.Atoi(regexp.MustCompile(`messages_sent:(\d+)`).FindStringSubmatch(s.do("cluster", "info"))[1])
		require.NoError(s.t, err)
		sum += count
	}
	return sum
}

func compareFailover(t *testing.T, servers []*node, predicted bussim.Cost, timeout time.Duration) {
	servers[0].kill()
	start := time.Now()
	compare := func(n *node, flags string, simulated int64) {
		for _, s := range servers[1:] {
			s.await(n.id+` \S+ \S*`+flags+" ", "cluster", "nodes")
		}
		took := time.Since(start).Milliseconds()
		t.Logf("%s after %d ms, simulated %d ms", flags, took, simulated)
		require.InDelta(t, simulated, took, float64(timeout.Milliseconds()))
	}
	compare(servers[0], "fail", predicted.Fail)
	compare(servers[len(servers)/2], "master", predicted.Promote)
}
