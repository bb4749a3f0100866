//go:build integration

package client_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// BenchmarkReadFrom measures reads from real servers.
func BenchmarkReadFrom(b *testing.B) {
	c := realcluster.Start(b, realcluster.Config{Replicas: 1})
	hedged := func(o *slotmesh.Options) { o.ReadFrom, o.Hedge = routing.PreferReplica, 0.05 }
	modes := []struct {
		name string
		set  func(*slotmesh.Options)
	}{
		{"ReadMaster", readingFrom(routing.ReadMaster)},
		{"PreferReplica", readingFrom(routing.PreferReplica)},
		{"PreferMaster", readingFrom(routing.PreferMaster)},
		{"ReadNearest", readingFrom(routing.ReadNearest)},
		{"hedged", hedged},
	}
	for _, mode := range modes {
		b.Run(mode.name, func(b *testing.B) {
			o := slotmesh.Options{Addrs: c.Addrs()}
			mode.set(&o)
			client := harness.Connect(b, o)
			require.NoError(b, client.Set(b.Context(), "key", strings.Repeat("v", 64), 0).Err())
			ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
			defer cancel()
			b.ReportAllocs()
			b.SetParallelism(32)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := client.Get(ctx, "key").Err(); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}
