//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

const roundTrip = 20 * time.Millisecond

// A lateConn delivers each write after roundTrip, without holding up the next one.
type lateConn struct {
	net.Conn
	last chan struct{} // closed when the previous write is delivered
}

func (c *lateConn) Write(p []byte) (int, error) {
	data, previous, delivered := bytes.Clone(p), c.last, make(chan struct{})
	c.last = delivered
	time.AfterFunc(roundTrip, func() {
		defer close(delivered)
		if previous != nil {
			<-previous
		}
		_, _ = c.Conn.Write(data) // the reader notices a closed connection
	})
	return len(p), nil
}

func late(dial testbed.Dialer) testbed.Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &lateConn{Conn: c}, nil
	}
}

// distantAdmin returns an Admin with one seed, whose requests are late.
func distantAdmin(b *bed) *admin.Admin {
	o := b.Options
	o.Addrs, o.Dialer = o.Addrs[:1], late(o.Dialer)
	return b.NewAdmin(o)
}

// roundTrips returns for how many round trips f has waited, one after another. It needs virtual time.
func roundTrips(f func()) int {
	start := time.Now()
	f()
	return int(time.Since(start) / roundTrip)
}

func TestRoundTripsOfHealthDoNotDependOnTheNumberOfSlots(t *testing.T) {
	shape{Masters: 3}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(100))
		a := distantAdmin(b)
		check := func() {
			_, err := a.Health(b.Context())
			require.NoError(b, err)
		}
		// The seed and then all nodes take a login and a survey. Users, links, the marker and stray keys take one each.
		require.LessOrEqual(b, roundTrips(check), 8)
	})
}

func TestRestoreSendsManyBatchesInOneRoundTrip(t *testing.T) {
	shape{Masters: 3}.Embedded(t, func(source *bed) {
		var taken []int
		for _, n := range []int{100, 10_000} {
			keys, b := testbed.Keys(n), source.Another(shape{Masters: 2})
			source.Fill(keys)
			dir := backupOf(source, func() {})
			taken = append(taken, roundTrips(func() { b.Apply(distantAdmin(b).Restore(b.Context(), dir, admin.CopyOptions{})) }))
			b.RequireKeys(keys)
		}
		require.InDelta(source, taken[0], taken[1], 8)
	})
}

func TestSkewMeasuresThousandsOfKeysInARoundTrip(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		const keys = 10_000
		b.Fill(testbed.Keys(keys))
		var want []string
		for i := range 5 {
			want = append(want, fmt.Sprint("big", i))
			require.NoError(b, b.Client().Set(b.Context(), want[i], strings.Repeat("x", 10_000*(5-i)), 0).Err())
		}
		var s *admin.Skew
		var err error
		taken := roundTrips(func() {
			s, err = distantAdmin(b).Skew(b.Context(), admin.SkewOptions{KeysPerSecond: 1e9, Top: 5, SkipTraffic: true})
		})
		require.NoError(b, err)
		require.LessOrEqual(b, taken, 4+1+2*2, "the survey, the count, and two parts that are listed and measured")
		require.EqualValues(b, keys+len(want), s.Sampled)
		require.Len(b, s.BigKeys, len(want))
		for i, key := range s.BigKeys {
			require.Equal(b, want[i], key.Name)
		}
	})
}

func TestRoundTripsOfARestoreDoNotGrowWithTheMasters(t *testing.T) {
	var trips []int
	for _, masters := range []int{3, 30} {
		shape{Masters: masters}.Embedded(t, func(b *bed) {
			a := distantAdmin(b)
			trips = append(trips, roundTrips(func() { b.Apply(a.Restore(b.Context(), golden, admin.CopyOptions{})) }))
		})
	}
	require.Less(t, trips[1]-trips[0], 15, "the number varies a little, with the nodes that a client asks first")
}
