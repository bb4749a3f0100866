package admin_test

import (
	"bytes"
	"context"
	"net"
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
