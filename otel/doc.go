// Package slotmeshotel adds OpenTelemetry traces and metrics to a slotmesh client. It is a separate
// module, so that only programs that use this package depend on OpenTelemetry.
//
//	events, err := slotmeshotel.Events(slotmeshotel.MetricsOptions{}) // before the client is created
//	...
//	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: addrs}, func(o *slotmesh.Options) { o.Trace = events })
//	slotmeshotel.InstrumentTracing(client, slotmeshotel.TracingOptions{})
//	metrics, err := slotmeshotel.InstrumentMetrics(client, slotmeshotel.MetricsOptions{})
//	...
//	defer metrics.Unregister()
//
// Each of the three functions can be used without the others. Without a provider in its options, it uses the global one.
//
// # Spans
//
// Each command, pipeline and dial has one client span, which includes all redirects and retries. A call gets its span
// only if its context has a parent span, unless you set [TracingOptions.Roots]. The spans follow version 1.43.0 of
// OpenTelemetry's semantic conventions for Redis. These conventions are still in development.
//
//   - The span name equals db.operation.name. For a command, it is the command name, such as "get".
//     A pipeline of only GETs is named "PIPELINE get", and a mixed one "PIPELINE". Likewise, a
//     transaction is named "MULTI get" or "MULTI".
//   - db.system.name is redis. db.operation.batch.size is the number of commands in a pipeline or
//     transaction, if there are several.
//   - db.namespace is the number of the database.
//   - server.address and server.port name the node that ran the call, which can be a replica. If no single node did,
//     they name the master that serves all keys, if there is one.
//   - A dial has the address of the node in server.address and server.port.
//   - Background dials, which probe an unavailable node or load the slot map, have no span.
//   - A failed call has an error.type. If the server answered with an error, this is its code, such as
//     WRONGTYPE, and db.response.status_code is the same. Otherwise it is one of canceled, timeout,
//     closed, circuit_open, too_many_redirects, uncovered, no_replica, unsupported,
//     connection_refused, connection_broken, dns, transaction_failed and _OTHER. redis.Nil is not an
//     error.
//   - A failed pipeline has the error.type of the first failed command, and the number of failed
//     commands in slotmesh.commands.failed.
//   - For an *slotmesh.Error there are also slotmesh.outcome (not_executed, unknown or done),
//     slotmesh.attempts, slotmesh.slot, and the last node that was tried, in network.peer.address and
//     network.peer.port.
//   - For a *batch.PartialError there are slotmesh.keys.failed and slotmesh.keys.total.
//   - A slow or failed call adds the event slotmesh.held_up. It has the node in network.peer.address and
//     network.peer.port, and says in slotmesh.waited where the time went. Slow means Trace.SlowAfter, or 100 ms.
//     A call without a span of its own adds the event to the span of its context.
//
// Spans contain the arguments of commands only if TracingOptions.QueryText is set. They never contain the error text
// of a command, because that text may quote arguments. The error text of a dial is recorded.
//
// A function in package batch usually sends all its requests together and creates one span. If it sends them in
// several rounds, it creates one span per round.
//
// # Metrics
//
// Most metrics are read from Client.Stats when they are collected, so they add no cost to commands.
// The exception is db.client.operation.duration, which the conventions require. It is a histogram
// of the duration of calls, by db.operation.name and error.type. A blocking call, such as BLPOP or
// XREAD with BLOCK, also has slotmesh.blocking=true. Leave these calls out of a chart of latency.
//
// Metrics of the whole client:
//
//	slotmesh.commands             commands and transactions sent to nodes, including repeated ones
//	slotmesh.exchanges            round trips to nodes, each with one or more commands
//	slotmesh.redirections         redirects, by slotmesh.redirection: moved, ask
//	slotmesh.retries              commands that were sent again after a pause
//	slotmesh.splits               multi-key commands that were sent key by key during a migration
//	slotmesh.hedges               reads that were also sent to a second node
//	slotmesh.hedges.won           hedged reads that the second node answered first
//	slotmesh.refreshes            loads of the slot map
//	slotmesh.refreshes.failed     failed attempts to load the slot map
//	slotmesh.calls.running        calls in progress
//	slotmesh.calls.waiting        calls that wait for an unavailable node
//	slotmesh.slot.share           traffic share of the busiest slots, by slotmesh.slot; only if requested
//
// Metrics of the client-side cache, reported once the cache has been used:
//
//	slotmesh.cache.hits           reads that the cache answered
//	slotmesh.cache.misses         cacheable reads that were sent to a node
//	slotmesh.cache.invalidations  entries removed because their key changed
//	slotmesh.cache.evictions      entries removed because the cache was full
//	slotmesh.cache.drops          entries removed because of a closed connection, a moved slot or a flush
//	slotmesh.cache.refusals       refusals of nodes to track keys
//	slotmesh.cache.entries        current number of entries
//	slotmesh.cache.memory         their memory, in bytes
//	slotmesh.cache.age            their average age, in seconds
//
// Metrics of slotmesh.Loader and GetOrLoad, reported once they have been used. They count keys. A Loader with
// LoaderOptions.Name has its own series, by slotmesh.loader, except for the pending deletes:
//
//	slotmesh.loader.hits              keys that were in the cache
//	slotmesh.loader.hits.stale        those whose value was stale, with LoaderOptions.StaleTTL
//	slotmesh.loader.misses            all other keys
//	slotmesh.loader.loads             keys that were passed to a load function
//	slotmesh.loader.loads.uncached    those that were loaded without the cache, because their shard had failed
//	slotmesh.loader.refreshes         stale values that were replaced or deleted in the background
//	slotmesh.loader.refreshes.failed  attempts to refresh a stale value that failed
//	slotmesh.loader.mistakes          keys whose command failed for another reason than an outage, such as a wrong password
//	slotmesh.loader.undecodable       keys whose cached value could not be decoded
//	slotmesh.loader.deletes.pending   current number of keys that Invalidate could not delete yet
//
// Metrics of each node, by server.address, server.port and slotmesh.role. The role is that in the slot map: "master" or
// "replica". It is "none" for other addresses, such as a seed with another name, or a node that has left:
//
//	slotmesh.node.in_flight       calls that wait for replies of the node
//	slotmesh.node.queued          calls that wait in the client, because the node is busy
//	slotmesh.node.connections     open connections
//	slotmesh.node.dials           attempts to connect
//	slotmesh.node.dials.failed    failed attempts to connect
//	slotmesh.node.redirections    redirects by the node, by slotmesh.redirection
//	slotmesh.node.faults          faults, by slotmesh.fault: see routing.Fault
//	slotmesh.node.health          1 for the current slotmesh.health, 0 for the others: up, suspect, away
//	slotmesh.node.breaker         the same for slotmesh.breaker: closed, open, half-open
//	slotmesh.node.latency         in seconds, by slotmesh.quantile: 0.5, 0.95, 0.99
//
// A node that was unavailable when it left the slot map, as a dead master does, stays in slotmesh.node.health as "away"
// with the role "none". That ends after 10 minutes, or when the node is back.
//
// For slotmesh.node.latency, the client measures one in 16 round trips. The quantiles cover only the time since the
// last collection by any metric reader. If a node has no measurement in that time, its latency is not reported.
//
// # Events
//
// A short event, such as a brief outage, can begin and end between two metric collections. The callbacks of
// [Events] therefore count events as they happen:
//
//	slotmesh.node.changes         changes of a node's health, by the new slotmesh.health
//	slotmesh.node.unavailable     seconds that a node was unavailable, recorded once: when it is up again or replaced
//	slotmesh.node.breaker.changes changes of a node's breaker, by the new slotmesh.breaker
//	slotmesh.map.changes          changes of the slot map
//	slotmesh.refresh.duration     time that it took to load the slot map, in seconds
//	slotmesh.calls.slow           calls that took 100 ms or longer, by db.operation.name
//
// With cumulative temporality, the SDK keeps the first three series for every address that a node has ever had.
// If addresses change often, use delta temporality, or drop server.address and server.port with a view.
package slotmeshotel
