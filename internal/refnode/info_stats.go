package refnode

import "time"

func (n *Node) infoStats(i *info) {
	meters := n.traffic.snapshot()
	i.add("total_connections_received", n.stats.connections)
	i.add("total_commands_processed", n.stats.commands.total)
	i.add("instantaneous_ops_per_sec", int64(n.stats.commands.perSecond(n.now())))
	infoTraffic(i, &meters, n.now())
	i.add("rejected_connections", n.stats.refused)
	i.add("sync_full", n.stats.syncs.full)
	i.add("sync_partial_ok", n.stats.syncs.partial)
	i.add("sync_partial_err", n.stats.syncs.refused)
	n.infoKeyStats(i)
	i.add("pubsub_channels", len(n.pubsub.subscribers[toChannel]))
	i.add("pubsub_patterns", len(n.pubsub.patterns))
	i.add("pubsubshard_channels", len(n.pubsub.subscribers[toShardChannel]))
	i.zeros("latest_fork_usec", "total_forks", "migrate_cached_sockets", "slave_expires_tracked_keys")
	i.zeros("active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits", "active_defrag_key_misses")
	i.zeros("total_active_defrag_time", "current_active_defrag_time")
	n.tracking.addInfo(i)
	i.zeros("unexpected_error_replies")
	i.add("total_error_replies", n.stats.failures)
	i.zeros("dump_payload_sanitizations")
	i.add("total_reads_processed", meters[netInput].events)
	i.add("total_writes_processed", meters[netOutput].events)
	i.zeros("io_threaded_reads_processed", "io_threaded_writes_processed", "reply_buffer_shrinks", "reply_buffer_expands")
}

func infoTraffic(i *info, meters *[flows]meter, now time.Time) {
	for f, name := range [flows]string{"input", "output", "repl_input", "repl_output"} {
		i.add("total_net_"+name+"_bytes", meters[f].total)
	}
	for f, name := range [flows]string{"input", "output", "input_repl", "output_repl"} {
		i.decimal("instantaneous_"+name+"_kbps", meters[f].perSecond(now)/1024)
	}
}

func (n *Node) infoKeyStats(i *info) {
	i.add("expired_keys", n.stats.expired)
	i.decimal("expired_stale_perc", 0)
	i.zeros("expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds")
	i.add("evicted_keys", n.stats.evicted)
	i.zeros("evicted_clients")
	current := n.stats.full.current(n.now())
	i.add("total_eviction_exceeded_time", (n.stats.full.earlier + current).Milliseconds())
	i.add("current_eviction_exceeded_time", current.Milliseconds())
	i.add("keyspace_hits", n.stats.hits)
	i.add("keyspace_misses", n.stats.misses)
}

// A stopwatch measures the total time during which a condition is true.
type stopwatch struct {
	since   time.Time     // when the condition became true; zero while it is false
	earlier time.Duration // the sum of the finished periods
}

func (w *stopwatch) set(holds bool, now time.Time) {
	switch running := !w.since.IsZero(); {
	case holds && !running:
		w.since = now
	case running && !holds:
		*w = stopwatch{earlier: w.earlier + w.current(now)}
	}
}

func (w *stopwatch) current(now time.Time) time.Duration {
	if w.since.IsZero() {
		return 0
	}
	return now.Sub(w.since)
}
