//go:build integration

package floor

import "time"

// fixedCells returns situations that need more than a pair of values, or a magnitude that no drawn cell has.
func fixedCells(seed uint64) (cells []cell) {
	add := func(title string, e event, change func(c *cell)) {
		c := cell{
			title: title, call: get, event: e, callers: ownPace, deadlines: tight, deployment: plain, options: defaults,
			seed: seed, rate: 400, roundTrip: ms, lasts: 5 * time.Second, classes: []time.Duration{time.Second},
		}
		change(&c)
		cells = append(cells, c)
	}
	add("round-trip-rises", longerTrip, func(c *cell) { c.longTrip = 152 * ms })
	add("hasty-and-patient-callers", longerTrip, func(c *cell) {
		c.longTrip, c.deadlines, c.classes = 100*ms, mixed, []time.Duration{50 * ms, 2 * time.Second}
	})
	add("distant-server", nothing, func(c *cell) { c.roundTrip, c.classes = 200*ms, []time.Duration{250 * ms} })
	add("slow-commands-of-another-client", slowNeighbour, func(*cell) {})
	add("groups-in-a-pause", longPause, func(c *cell) {
		c.deployment, c.callers, c.rate = cluster, inGroups, 500
		c.deadlines, c.classes = ample, []time.Duration{10 * time.Second}
	})
	add("pause-at-a-high-rate", longPause, func(c *cell) {
		c.rate, c.deadlines, c.classes = 6000, ample, []time.Duration{10 * time.Second}
	})
	add("short-PoolTimeout-in-an-overload", overload, func(c *cell) {
		c.rate, c.poolTimeout, c.deadlines, c.classes = 250, 200*ms, noDeadline, []time.Duration{0}
	})
	add("groups-in-an-overload", overload, func(c *cell) {
		c.call, c.callers, c.rate, c.lasts, c.classes = script, inGroups, 250, 3*time.Second, []time.Duration{100 * ms}
	})
	// The first calls of an outage use all their time, so that they can outlast a failover. Only later calls count.
	withFallback := func(c *cell) { c.rate, c.fallback, c.lasts, c.countFrom = 100, 50*ms, 8*time.Second, 5*time.Second }
	add("fallback-after-long-LOADING", loading, withFallback)
	add("fallback-after-long-CLUSTERDOWN", clusterDown, func(c *cell) {
		withFallback(c)
		c.deployment = cluster
	})
	add("job-in-another-process", otherJob, func(c *cell) {
		c.rate, c.lasts, c.classes = 200, 3*time.Second, []time.Duration{100 * ms}
	})
	add("Watch-with-TLS-in-a-short-pause", shortPause, func(c *cell) {
		c.call, c.transport, c.classes = watch, tls, []time.Duration{250 * ms}
	})
	add("Watch-while-the-round-trip-rises", longerTrip, func(c *cell) { c.call, c.rate, c.longTrip = watch, 200, 100*ms })
	throughRedisOptions := func(c *cell) { c.oneServer, c.deployment, c.call, c.lasts = true, cluster, set, 3*time.Second }
	add("overload-through-RedisOptions", overload, throughRedisOptions)
	add("dead-master-through-RedisOptions", deadMaster, throughRedisOptions)
	return cells
}
