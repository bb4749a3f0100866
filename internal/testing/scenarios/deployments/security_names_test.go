//go:build integration

package deployments_test

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The URL contains a host name, but the slot map contains IP addresses. The client must accept a node's certificate if
// it is valid for either the host name in the URL or the node's own address.
func TestCertificateMayNameTheSeedOrTheNode(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // for SSUBSCRIBE
	t.Parallel()
	ca := newAuthority(t)
	certificates := []tls.Certificate{ca.issue("service", "localhost")}
	c := realcluster.Start(t, realcluster.Config{TLS: &realcluster.TLS{
		Cert: ca.path("service.pem"), Key: ca.path("service.key"), CA: ca.path("ca.pem"),
		Client: &tls.Config{RootCAs: ca.pool, Certificates: certificates, ServerName: "localhost"},
	}})
	o, err := slotmesh.ParseURL("rediss://" + strings.Replace(c.Addrs()[0], "127.0.0.1", "localhost", 1))
	require.NoError(t, err)
	o.TLSConfig.RootCAs, o.TLSConfig.Certificates = ca.pool, certificates
	useAll(t, connect(t, o.Addrs[0], o.TLSConfig))

	install := func(addr, name string) {
		_, err := c.Do(within(t), addr, "CONFIG", "SET", "tls-cert-file", ca.path(name+".pem"), "tls-key-file", ca.path(name+".key"))
		require.NoError(t, err)
	}
	ca.issue("own", "node.test", net.IPv4(127, 0, 0, 1))
	install(c.Addrs()[1], "own")
	useAll(t, connect(t, o.Addrs[0], o.TLSConfig))

	ca.issue("wrong", "other.test")
	install(c.Addrs()[2], "wrong")
	o.Retry.MaxRetries, o.Breaker.SuspectAfter = -1, -1
	client := harness.Connect(t, o)
	require.ErrorContains(t, client.Ready(within(t)), "TLSConfig.ServerName")
}

// The parser of go-redis sets ServerName to the host of the master.
func TestReplicaOfAPlainServerMayHaveItsOwnCertificate(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	certificates := []tls.Certificate{ca.issue("master", "localhost"), ca.issue("replica", "replica.test", net.IPv4(127, 0, 0, 1))}
	start := func(name, host string) *realcluster.Cluster {
		return realcluster.Start(t, realcluster.Config{Standalone: true, TLS: &realcluster.TLS{
			Cert: ca.path(name + ".pem"), Key: ca.path(name + ".key"), CA: ca.path("ca.pem"),
			Client: &tls.Config{RootCAs: ca.pool, Certificates: certificates, ServerName: host},
		}})
	}
	master, replica := start("master", "localhost"), start("replica", "replica.test")
	_, err := replica.Do(within(t), replica.Addrs()[0], "set", "k", "of the replica")
	require.NoError(t, err)
	from, err := redis.ParseURL("rediss://" + strings.Replace(master.Addrs()[0], "127.0.0.1", "localhost", 1))
	require.NoError(t, err)
	from.TLSConfig.RootCAs, from.TLSConfig.Certificates = ca.pool, certificates
	client := slotmesh.NewWith(from, func(o *slotmesh.Options) { o.ReplicaAddrs, o.ReadFrom = replica.Addrs(), slotmesh.ReadReplica })
	defer client.Close()
	require.NoError(t, client.Set(within(t), "k", "of the master", 0).Err())
	require.Equal(t, "of the replica", client.Get(within(t), "k").Val())
}
