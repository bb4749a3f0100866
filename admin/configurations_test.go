//go:build integration

package admin_test

import (
	"crypto/tls"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func byName(addr string) string { return strings.Replace(addr, "127.0.0.1", "localhost", 1) }

func TestNodesWithNamesCertificatesAndTwoPorts(t *testing.T) {
	t.Parallel()
	ctx, secure := t.Context(), realcluster.NewTLS(t, "localhost")
	c := realcluster.Start(t, realcluster.Config{Masters: 2, TLS: secure, NodeTimeout: time.Minute})
	b, nodes := &bed{T: t}, c.Addrs()
	do := func(addr string, args ...any) any {
		reply, err := c.Do(ctx, addr, args...)
		require.NoError(t, err)
		return reply
	}
	do(nodes[0], "SET", testbed.Key(0, 0), "value")
	config := secure.Client.Clone()
	config.ServerName = ""

	// The certificate has the name of the seed, and then the name that the nodes announce.
	b.Admin = b.NewAdmin(admin.Options{Addrs: []string{byName(nodes[0])}, TLSConfig: config, Timeout: time.Minute})
	require.False(t, testbed.Finds(b.Health(), "unreachable", "master-unreachable"))
	for _, addr := range nodes {
		do(addr, "CONFIG", "SET", "cluster-announce-hostname", "localhost")
	}
	b.Await(func() error {
		do(nodes[1], "PUBLISH", "channel", "a message that makes the nodes talk")
		if strings.Count(do(nodes[0], "CLUSTER", "NODES").(string), ",localhost") < 2 {
			return os.ErrNotExist
		}
		return nil
	})
	b.Admin = b.NewAdmin(admin.Options{Addrs: []string{byName(nodes[0])}, Dialer: (&tls.Dialer{Config: config}).DialContext, Timeout: time.Minute})
	b.Apply(b.Admin.Restore(ctx, backupOf(b, func() { do(nodes[0], "FLUSHALL") }), admin.CopyOptions{}))

	// MIGRATE uses TLS, although the Admin uses the plain ports. It also has a password that the nodes do not need.
	var plain []string
	for _, addr := range nodes {
		b.Await(func() error { // another process may take the port before the node does
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			require.NoError(t, listener.Close())
			if _, err = c.Do(ctx, addr, "CONFIG", "SET", "port", listener.Addr().(*net.TCPAddr).Port); err == nil {
				plain = append(plain, listener.Addr().String())
			}
			return err
		})
	}
	b.Await(func() error {
		b.Admin = b.NewAdmin(admin.Options{Addrs: plain, Password: "needless", Timeout: time.Minute})
		if h, err := b.Admin.Health(ctx); err != nil || testbed.Finds(h, "unreachable", "master-unreachable") {
			return os.ErrNotExist
		}
		return nil
	})
	for i, name := range []string{byName(plain[1]), nodes[0], plain[1]} {
		b.Apply(b.Admin.Reshard(ctx, name, firstSlots(1), keyByKey))
		require.Equal(t, "value", do(nodes[1-i%2], "GET", testbed.Key(0, 0)))
	}
}

// backupOf saves the cluster, calls the function `after`, and returns the directory.
func backupOf(b *bed, after func()) string {
	dir := b.TempDir()
	b.Apply(b.Admin.Backup(b.Context(), dir, admin.BackupOptions{}))
	after()
	return dir
}
