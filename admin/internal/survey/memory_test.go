package survey

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAFullMasterWhoseKeysMayAllBeEvictedIsACache(t *testing.T) {
	for name, c := range map[string]struct {
		change          Info
		evicts, isCache bool
	}{
		"full and evicting":         {nil, true, true},
		"all keys expire":           {Info{"maxmemory_policy": "volatile-lru", "db0": "keys=9000,expires=9000"}, true, true},
		"some keys are protected":   {Info{"maxmemory_policy": "volatile-lru", "db0": "keys=9000,expires=2000"}, true, false},
		"was full once":             {Info{"used_memory": "76000000"}, false, false},
		"evicted at a lower limit":  {Info{"used_memory": "95000000", "used_memory_peak": "95000000"}, false, false},
		"evicted only at the login": {Info{"evicted_keys": "3"}, false, false},
	} {
		info := Info{
			"maxmemory": "100000000", "used_memory": "99900000", "used_memory_peak": "100100000",
			"maxmemory_policy": "allkeys-lru", "evicted_keys": "5000", "db0": "keys=9000,expires=0",
		}
		maps.Copy(info, c.change)
		master := &Node{Entry: &Entry{ID: "1", Flags: []string{"master"}}, Info: info}
		cluster := NewCluster([]*Node{master})
		require.Equal(t, c.evicts, cluster.EvictsAnyway(master, 0), name)
		require.Equal(t, c.isCache, cluster.IsCache(master, 0), name)
	}
}
