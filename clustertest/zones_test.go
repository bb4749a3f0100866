//go:build integration

package clustertest_test

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

// Nodes report their own zone in HELLO, and the zones of all nodes in CLUSTER SHARDS and
// CLUSTER SLOTS. Failover and restart do not change a node's zone.
func TestNodesReportZones(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1, Zones: []string{"a", "b", "", "c"}})
	want := make(map[string]any)
	for i, zone := range []any{"a", "b", nil, "c", "a", "b"} {
		want[c.Addrs()[i]] = zone
	}
	requireZones(t, c, want)

	require.NoError(t, c.Promote(t.Context(), c.Addrs()[3]))
	require.NoError(t, c.Kill(c.Masters()[1]))
	require.NoError(t, c.Restart(t.Context(), c.Masters()[1]))
	requireZones(t, c, want)
}

func TestRepliesWithoutZones(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Masters: 1})
	requireZones(t, c, map[string]any{c.Addrs()[0]: nil})
	w := dial(t, c, c.Addrs()[0])
	require.Regexp(t, `^\*14 .* \$7 modules \*0$`, w.do("HELLO"))
	require.NotContains(t, w.do("INFO server"), "zone")
}

// requireZones checks the zones that each node reports in HELLO, CLUSTER SHARDS and CLUSTER SLOTS. `want` maps each
// address to its expected zone. A nil value means that the replies must have no zone for that address.
func requireZones(t *testing.T, c *clustertest.Cluster, want map[string]any) {
	t.Helper()
	told := func(addr string, args ...any) any {
		reply, err := c.Do(t.Context(), addr, args...)
		require.NoError(t, err)
		return reply
	}
	for _, addr := range c.Addrs() {
		require.Equal(t, want[addr], mapOf(told(addr, "hello"))["availability_zone"], addr)
		shards, slots := make(map[string]any), make(map[string]any)
		for _, shard := range told(addr, "cluster", "shards").([]any) {
			for _, entry := range mapOf(shard)["nodes"].([]any) {
				node := mapOf(entry)
				shards[addrOf(node["endpoint"], node["port"])] = node["availability-zone"]
			}
		}
		for _, entry := range told(addr, "cluster", "slots").([]any) {
			for _, part := range entry.([]any)[2:] {
				node := part.([]any)
				slots[addrOf(node[0], node[1])] = mapOf(node[3])["availability-zone"]
			}
		}
		require.Equal(t, want, shards, addr)
		require.Equal(t, want, slots, addr)
	}
}

// mapOf converts a RESP2 map to a Go map. A RESP2 map is an array in which keys and values alternate.
func mapOf(reply any) map[string]any {
	m := make(map[string]any)
	for list := reply.([]any); len(list) > 1; list = list[2:] {
		m[list[0].(string)] = list[1]
	}
	return m
}

func addrOf(host, port any) string {
	return net.JoinHostPort(host.(string), strconv.FormatInt(port.(int64), 10))
}
