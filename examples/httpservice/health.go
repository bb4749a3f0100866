package main

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// readyTimeout limits the readiness check. It must be shorter than the timeout of whoever calls the check.
const readyTimeout = time.Second

// live is the liveness check. It does not contact the cluster, because restarting the service would not repair
// the cluster.
func (s *service) live(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }

// ready is the readiness check: it reports whether this instance should receive requests.
//
// Ping fails while no master replies. It can also fail once when a master begins to hang, so the load balancer should act only on
// several failures in a row. Use client.Ready instead only if your service needs every shard: all instances use the same
// cluster, so one dead master then makes them all unready.
func (s *service) ready(w http.ResponseWriter, r *http.Request) {
	if s.draining.Load() {
		http.Error(w, "shutting down", http.StatusServiceUnavailable)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if err := s.client.Ping(ctx).Err(); err != nil {
		s.log.Warn("not ready", "error", err)
		http.Error(w, "the cluster is unreachable", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
