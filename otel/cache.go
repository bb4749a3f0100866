package slotmeshotel

import "github.com/slotmesh/slotmesh/routing"

// cacheSeries lists the metrics of the client-side cache.
var cacheSeries = []series[routing.Stats]{
	{"slotmesh.cache.hits", "{read}", "Reads that the client-side cache answered.", false, nil, func(s *routing.Stats) int64 { return s.Cache.Hits }},
	{"slotmesh.cache.misses", "{read}", "Cacheable reads that were sent to a node.", false, nil, func(s *routing.Stats) int64 { return s.Cache.Misses }},
	{"slotmesh.cache.invalidations", "{entry}", "Entries removed because their key changed.", false, nil, func(s *routing.Stats) int64 { return s.Cache.Invalidations }},
	{"slotmesh.cache.evictions", "{entry}", "Entries removed because the cache was full.", false, nil, func(s *routing.Stats) int64 { return s.Cache.Evictions }},
	{"slotmesh.cache.drops", "{entry}", "Entries removed because of a closed connection, a moved slot or a flush.", false, nil, func(s *routing.Stats) int64 { return s.Cache.Drops }},
	{"slotmesh.cache.refusals", "{refusal}", "Refusals of nodes to track keys.", false, nil, func(s *routing.Stats) int64 { return s.Cache.Refusals }},
	{"slotmesh.cache.entries", "{entry}", "Entries in the client-side cache.", true, nil, func(s *routing.Stats) int64 { return s.Cache.Entries }},
	{"slotmesh.cache.memory", "By", "Memory of the client-side cache.", true, nil, func(s *routing.Stats) int64 { return s.Cache.Bytes }},
}

// observeCache records the metrics of the client-side cache. It records nothing if the client has never used the
// cache.
func (m *Metrics) observeCache(o observer, s *routing.Stats) {
	if s.Cache.Misses == 0 {
		return
	}
	for _, of := range cacheSeries {
		o.observe(m.instrument.ints[of.name], of.read(s))
	}
	o.to.ObserveFloat64(m.instrument.cacheAge, s.Cache.MeanAge.Seconds(), o.with())
}
