package main

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

const allCorrect = "All 1960 products and 40 absent IDs agree with the database"

func TestPagesOutlastADeadMaster(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(t.Context(), settings{requests: 5, second: time.Millisecond}, &out))
	require.Regexp(t, `[1-9]\d* +a master dies\n`, out.String(), "some IDs are loaded without the cache")
	require.Contains(t, out.String(), allCorrect)
}

func TestSlowDatabaseServesAsManyPagesAsItCan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		cluster := clustertest.Start(t, clustertest.Config{Replicas: 1, InMemory: true})
		d := &demo{requests: 170, second: time.Second, out: &out, cluster: cluster, client: cluster.Client(t)}
		require.NoError(t, d.runOnNewDatabase(t.Context()))
		lines := regexp.MustCompile(`(?m)^ *\d+ +170 +(\d+) .*take 50 ms`).FindAllStringSubmatch(out.String(), -1)
		require.Len(t, lines, 2, "with a cold cache and with a dead master")
		for _, line := range lines {
			served, _ := strconv.Atoi(line[1])
			require.GreaterOrEqual(t, served, 80, line[0])
		}
	})
}

func TestGivenClusterKeepsItsNodesAndGetsNoKeys(t *testing.T) {
	cluster := clustertest.Start(t, clustertest.Config{})
	var out strings.Builder
	require.NoError(t, run(t.Context(), settings{addrs: cluster.Addrs()[0], requests: 5, second: time.Millisecond}, &out))
	require.Contains(t, out.String(), allCorrect)
	require.NotContains(t, out.String(), "dies")
	client := cluster.Client(t)
	clustertest.WaitFor(t, "no key is left", func() bool { // after a stall of the machine, a late lock must expire first
		keys, err := client.DBSize(t.Context()).Result()
		return err == nil && keys == 0
	})
}
