//go:build integration

package admin_test

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// The address for clients leads to the client ports, but not to the bus ports.
func TestCreateMeetsTheAddressOfTheBus(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	const outer = "127.0.0.9"
	b := shape{Spares: 2, Config: []string{"cluster-announce-ip 127.0.0.1", "cluster-announce-client-ipv4 " + outer}}.Real(t)
	o := b.Options
	o.Translate = func(addr string) string { return strings.Replace(addr, outer, "127.0.0.1", 1) }
	b.Admin = b.NewAdmin(o)
	b.Apply(b.Admin.Create(t.Context(), b.Spares, 1))
	require.False(t, testbed.Finds(b.Health(), "new-address", "link"))
}

// The names of the nodes exist only in the Dialer, as if they led to a load balancer.
func TestFixFindsTheNewAddressesOfNodesWithNames(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0))
	if runtime.GOOS != "linux" {
		t.Skip("needs a second loopback address")
	}
	t.Parallel()
	const name, newIP = "node.invalid", "127.0.0.2"
	b := shape{Masters: 2, Replicas: 1, Config: []string{"cluster-announce-hostname " + name}}.Real(t)
	b.Fill(testbed.Keys(5))
	o := b.Options
	o.Addrs = nil
	for _, addr := range b.Options.Addrs {
		b.Do(addr, "CLUSTER", "SAVECONFIG")
		o.Addrs = append(o.Addrs, strings.Replace(addr, "127.0.0.1", name, 1))
	}
	b.Kill(b.Options.Addrs...)
	for _, addr := range b.Options.Addrs {
		b.StartAt(addr, newIP)
	}
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return b.Options.Dialer(ctx, network, strings.Replace(addr, name, newIP, 1))
	}
	b.Await(func() error {
		b.Admin = b.NewAdmin(o) // only its first Health asks all of o.Addrs, and a node may not have started by then
		h, err := b.Admin.Health(t.Context())
		if err == nil && testbed.Finds(h, "unreachable", "master-unreachable") {
			return errors.New(h.String())
		}
		return err
	})

	b.Apply(b.Admin.Fix(t.Context(), admin.FixOptions{}))
	b.AwaitHealth(testbed.IsSound)
}
