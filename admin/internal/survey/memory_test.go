package survey

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh/slotmap"
)

func TestMasterCountsAsACacheOnlyIfItOrHalfOfTheShardsEvict(t *testing.T) {
	server := func(policy string, evicted, peak int) Info {
		return Info{
			"maxmemory": "100000000", "maxmemory_policy": policy, "used_memory": "50000000", "db0": "keys=50000",
			"used_memory_peak": fmt.Sprint(peak), "evicted_keys": fmt.Sprint(evicted),
		}
	}
	evicting, quiet := server("allkeys-lru", 10_000, 1e8), server("allkeys-lru", 0, 1e8)
	for name, test := range map[string]struct {
		masters []Info
		want    bool // for the first
	}{
		"it evicts":           {[]Info{evicting, quiet, quiet}, true},
		"it is new":           {[]Info{quiet, evicting, evicting}, true},
		"one shard is hot":    {[]Info{quiet, evicting, quiet}, false},
		"it is a store":       {[]Info{server("noeviction", 0, 1e8), evicting, evicting}, false},
		"only a login":        {[]Info{server("allkeys-lru", 100, 1e8)}, false},
		"maxmemory is raised": {[]Info{server("allkeys-lru", 10_000, 5e7)}, false},
	} {
		var nodes []*Node
		for i, info := range test.masters {
			e := &Entry{ID: fmt.Sprint(i), Flags: []string{"master"}, Slots: []slotmap.Range{{First: uint16(i), Last: uint16(i)}}}
			nodes = append(nodes, &Node{Entry: e, Info: info})
		}
		assert.Equal(t, test.want, NewCluster(nodes).EvictsAnyway(nodes[0]), name)
	}
}
