//go:build integration

package difftest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// BenchmarkBesideRedis sends pipelines of 100 commands alternately to an embedded node and to redis-server. Run it
// with -cpu 1. The client is idle while a server works, so each server can use one whole core.
func BenchmarkBesideRedis(b *testing.B) {
	const depth = 100
	conns := []*conn{
		mustDial(b, clustertest.Start(b, clustertest.Config{Masters: 1}).Addrs()[0]),
		mustDial(b, realcluster.Start(b, realcluster.Config{Masters: 1}).Addrs()[0]),
	}
	for _, format := range []string{"SET key:%d " + strings.Repeat("v", 64), "GET key:%d"} {
		var requests []byte
		for i := range depth {
			requests = appendCommand(requests, newCommand(exact, fmt.Sprintf(format, i)))
		}
		b.Run(format[:3], func(b *testing.B) {
			var embedded, real []time.Duration
			for b.Loop() {
				embedded, real = append(embedded, timePipeline(b, conns[0], requests, depth)), append(real, timePipeline(b, conns[1], requests, depth))
			}
			b.ReportMetric(depth/median(embedded), "embedded/s")
			b.ReportMetric(depth/median(real), "redis/s")
			b.ReportMetric(median(real)/median(embedded), "ratio")
		})
	}
}

func timePipeline(b *testing.B, c *conn, requests []byte, replies int) time.Duration {
	began := time.Now()
	err := c.send(requests)
	for ; err == nil && replies > 0; replies-- {
		_, err = c.receive()
	}
	took := time.Since(began)
	require.NoError(b, err)
	return took
}

func median(times []time.Duration) (seconds float64) {
	slices.Sort(times)
	return times[len(times)/2].Seconds()
}
