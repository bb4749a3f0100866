package refnode

import (
	"fmt"
	"runtime"

	"github.com/slotmesh/slotmesh/internal/refnode/busnet"
)

// A memoryReport holds the byte counts for INFO and MEMORY STATS.
//
// All nodes share one process and one allocator, so a node can only estimate its memory. It reports the same estimate
// for used and resident memory, and thus no fragmentation.
type memoryReport struct {
	used, peak, dataset int64

	// These amounts are not part of `used`, so they cause no eviction.
	scripts, functions       int64 // source code
	clients, replicas, links int64 // unsent output
	backlog                  int64
}

func (n *Node) memoryReport() memoryReport {
	m := memoryReport{used: n.usedMemory(), dataset: n.totals().bytes, scripts: n.scripts.Bytes(), backlog: n.history().Len()}
	m.peak = n.stats.peakMemory // read the peak only now, because the call of usedMemory above may have raised it
	for _, l := range n.libraries.All() {
		m.functions += int64(len(l.Source))
	}
	for _, s := range n.sessions.all() {
		if s.replica.online {
			m.replicas += s.out.unsent.Load()
		} else {
			m.clients += s.out.unsent.Load()
		}
	}
	for _, l := range n.busLinks() {
		m.links += busnet.Unsent(l)
	}
	return m
}

func percent(part, whole int64) float64 { return 100 * float64(part) / float64(max(whole, 1)) }

func (n *Node) infoMemory(i *info) {
	m := n.memoryReport()
	m.addTotals(i)
	n.infoScriptMemory(i, m)
	i.size("maxmemory", n.settings.maxMemory)
	i.add("maxmemory_policy", n.parameter("maxmemory-policy"))
	for _, name := range []string{"allocator_frag", "allocator_rss", "rss_overhead", "mem_fragmentation"} {
		i.decimal(name+"_ratio", 1)
		i.zeros(name + "_bytes")
	}
	i.zeros("mem_not_counted_for_evict")
	i.add("mem_replication_backlog", m.backlog)
	i.add("mem_total_replication_buffers", m.backlog+m.replicas)
	i.add("mem_clients_slaves", m.replicas)
	i.add("mem_clients_normal", m.clients)
	i.add("mem_cluster_links", m.links)
	i.zeros("mem_aof_buffer")
	i.add("mem_allocator", runtime.Version())
	i.zeros("active_defrag_running", "lazyfree_pending_objects", "lazyfreed_objects")
}

func (m memoryReport) addTotals(i *info) {
	i.size("used_memory", m.used)
	i.size("used_memory_rss", m.used)
	i.size("used_memory_peak", m.peak)
	i.add("used_memory_peak_perc", fmt.Sprintf("%.2f%%", percent(m.used, m.peak)))
	i.add("used_memory_overhead", baseMemory)
	i.add("used_memory_startup", baseMemory)
	i.add("used_memory_dataset", m.dataset)
	i.add("used_memory_dataset_perc", fmt.Sprintf("%.2f%%", percent(m.dataset, m.used-baseMemory)))
	i.add("allocator_allocated", m.used)
	i.add("allocator_active", m.used)
	i.add("allocator_resident", m.used)
	i.size("total_system_memory", maxDataBytes)
}

// infoScriptMemory writes the INFO fields about the memory of scripts and functions. It reports 0 bytes for the Lua
// interpreters, because they have no heap of their own.
func (n *Node) infoScriptMemory(i *info, m memoryReport) {
	i.zeros("used_memory_lua", "used_memory_vm_eval")
	i.add("used_memory_lua_human", "0B")
	i.add("used_memory_scripts_eval", m.scripts)
	i.add("number_of_cached_scripts", n.scripts.Len())
	i.add("number_of_functions", n.libraries.CountFunctions())
	i.add("number_of_libraries", len(n.libraries.All()))
	i.zeros("used_memory_vm_functions")
	i.size("used_memory_vm_total", 0)
	i.add("used_memory_functions", m.functions)
	i.size("used_memory_scripts", m.scripts+m.functions)
}

func (r *request) memoryStats() {
	const fields = 27 // number of fields, without "db.0", which is present only if the node has keys
	m, keys := r.node.memoryReport(), r.node.totals().keys
	r.pairs(fields + min(keys, 1))
	r.label("peak.allocated").int(m.peak)
	r.label("total.allocated").int(m.used)
	r.memoryOverheads(m)
	r.label("keys.count").int(int64(keys))
	r.label("keys.bytes-per-key").int(m.dataset / int64(max(keys, 1)))
	r.label("dataset.bytes").int(m.dataset)
	r.label("dataset.percentage").double(percent(m.dataset, m.used-baseMemory))
	r.label("peak.percentage").double(percent(m.used, m.peak))
	for _, name := range []string{"allocated", "active", "resident"} {
		r.label("allocator." + name).int(m.used)
	}
	for _, name := range []string{"allocator-fragmentation", "allocator-rss", "rss-overhead"} {
		r.label(name + ".ratio").double(1)
		r.label(name + ".bytes").int(0)
	}
	r.label("fragmentation").double(1)
	r.label("fragmentation.bytes").int(0)
}

func (r *request) memoryOverheads(m memoryReport) {
	r.label("startup.allocated").int(baseMemory)
	r.label("replication.backlog").int(m.backlog)
	r.label("clients.slaves").int(m.replicas)
	r.label("clients.normal").int(m.clients)
	r.label("cluster.links").int(m.links)
	r.label("aof.buffer").int(0)
	r.label("lua.caches").int(m.scripts)
	r.label("functions.caches").int(m.functions)
	if r.node.totals().keys > 0 {
		r.label("db.0").pairs(3)
		for _, table := range []string{"main", "expires", "slot-to-keys"} {
			r.label("overhead.hashtable." + table).int(0) // always 0, because this overhead is already counted in the size of each key
		}
	}
	r.label("overhead.total").int(baseMemory)
}
