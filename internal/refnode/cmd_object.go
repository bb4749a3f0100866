package refnode

import (
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// objectHandlers report how Redis would store a value.
var objectHandlers = map[string]handler{
	"object|encoding": onObject(func(r *request, key string) { r.bulk(r.node.keys.data.Encoding(key)) }),
	"object|refcount": onObject((*request).objectRefCount),
	"object|idletime": onObject((*request).objectIdleTime),
	"object|freq":     onObject((*request).objectFrequency),
	"object|help":     (*request).listSubcommands,
	"memory|usage":    (*request).memoryUsage,
	"memory|stats":    (*request).memoryStats,
	"memory|purge":    (*request).ok, // does nothing, because the Go runtime returns free memory to the operating system by itself
	"memory|help":     (*request).listSubcommands,
	"xinfo|help":      (*request).listSubcommands,
	"xgroup|help":     (*request).listSubcommands,
}

// onObject returns a handler that calls the given function with the key in argument 2. If the key does not exist,
// the handler replies with null instead.
func onObject(run func(r *request, key string)) handler {
	return func(r *request) {
		if key := r.arg(2); r.node.keys.has(key) {
			run(r, key)
		} else {
			r.null()
		}
	}
}

// objectRefCount runs OBJECT REFCOUNT. The reply is normally 1.
//
// For a small integer the reply is math.MaxInt32, because Redis shares one object among all keys with that value. But
// Redis does not share objects if maxmemory is set with an LRU or LFU policy, because each key then needs its own
// usage data.
func (r *request) objectRefCount(key string) {
	const sharedIntegers = 10000
	n, count := r.node, int64(1)
	if n.keys.data.Encoding(key) == "int" && (n.settings.maxMemory == 0 || (!n.evictsBy("lru") && !n.evictsBy("lfu"))) {
		v, _ := n.keys.data.Snapshot(key)
		if i, _ := decimal.Parse(v.Str); i >= 0 && i < sharedIntegers {
			count = math.MaxInt32
		}
	}
	r.int(count)
}

func (n *Node) evictsBy(rule string) bool {
	return strings.HasSuffix(n.settings.values["maxmemory-policy"], rule)
}

const policyNote = " Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."

func (r *request) objectIdleTime(key string) {
	if r.node.evictsBy("lfu") {
		r.fail("ERR An LFU maxmemory policy is selected, idle time not tracked." + policyNote)
		return
	}
	r.int(r.idleSeconds(key))
}

func (r *request) idleSeconds(key string) int64 {
	return (r.now.UnixMilli() - r.node.keys.data.Usage(key).At) / 1000
}

func (r *request) objectFrequency(key string) {
	if !r.node.evictsBy("lfu") {
		r.fail("ERR An LFU maxmemory policy is not selected, access frequency not tracked." + policyNote)
		return
	}
	r.int(r.node.keys.data.Usage(key).Frequency())
}

func (r *request) memoryUsage() {
	for option := range slices.Chunk(r.args[3:], 2) {
		switch samples, ok := decimal.Parse(option[len(option)-1]); {
		case len(option) < 2 || !equalsAny(string(option[0]), "samples") || samples < 0:
			r.fail("ERR syntax error")
			return
		case !ok:
			r.fail(notAnInteger)
			return
		}
	}
	onObject(func(r *request, key string) { r.int(r.node.keys.data.Size(key)) })(r)
}
