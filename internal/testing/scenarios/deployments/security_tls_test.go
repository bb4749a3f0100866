//go:build integration

package deployments_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func connect(t *testing.T, addr string, secure *tls.Config) *slotmesh.Client {
	t.Helper()
	return harness.Connect(t, slotmesh.Options{Addrs: []string{addr}, TLSConfig: secure})
}

// Without RootCAs, macOS checks a certificate itself, and package x509 gives most of its verdicts no type.
func TestCertificateThatTheSystemRejectsFailsEarlyWithAHint(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Masters(),
			Dialer: func(context.Context, string, string) (net.Conn, error) {
				return nil, &tls.CertificateVerificationError{Err: errors.New("x509: “node” certificate is not standards compliant")}
			},
		})
		defer client.Close()
		err := client.Ping(c.Context()).Err()
		require.ErrorContains(c.T, err, "TLSConfig.RootCAs")
		require.NotErrorIs(c.T, err, context.DeadlineExceeded)
	})
}

func TestTLS(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // for SSUBSCRIBE
	t.Parallel()
	ca := newAuthority(t)
	mutual := &tls.Config{RootCAs: ca.pool, Certificates: []tls.Certificate{ca.issue("node", "localhost", net.IPv4(127, 0, 0, 1))}}
	own := mutual.Clone()
	own.ServerName = "localhost"
	c := realcluster.Start(t, realcluster.Config{Replicas: 1, TLS: &realcluster.TLS{
		Cert: ca.path("node.pem"), Key: ca.path("node.key"), CA: ca.path("ca.pem"), Client: own,
	}})
	first := c.Masters()[0]
	_, _ = x509.SystemCertPool() // on a busy machine, loading these takes longer than a handshake may

	for name, tc := range map[string]struct {
		config *tls.Config
		says   string
	}{
		"plain client":              {nil, "TLSConfig"},
		"unknown CA":                {&tls.Config{}, "TLSConfig.RootCAs"},
		"another host":              {&tls.Config{RootCAs: ca.pool, ServerName: "example.com"}, "TLSConfig.ServerName"},
		"no client certificate":     {&tls.Config{RootCAs: ca.pool}, "TLSConfig.Certificates"},
		"no certificate in TLS 1.2": {&tls.Config{RootCAs: ca.pool, MaxVersion: tls.VersionTLS12}, "TLSConfig.Certificates"},
		"certificate of another CA": {&tls.Config{RootCAs: ca.pool, Certificates: []tls.Certificate{newAuthority(t).issue("other", "localhost")}}, "TLSConfig.Certificates"},
	} {
		t.Run(name, func(t *testing.T) {
			err := harness.ConnectError(t, slotmesh.Options{Addrs: c.Addrs()[:1], TLSConfig: tc.config})
			require.ErrorContains(t, err, tc.says)
		})
	}
	plain := realcluster.Start(t, realcluster.Config{Standalone: true})
	t.Run("plain port", func(t *testing.T) {
		err := harness.ConnectError(t, slotmesh.Options{Addrs: plain.Addrs(), TLSConfig: mutual, DialTimeout: time.Second})
		require.ErrorContains(t, err, "set no TLSConfig")
	})

	client := connect(t, first, mutual)
	useAll(t, client)
	key := harness.KeyIn(0, "moved")
	require.NoError(t, client.Set(within(t), key, "value", 0).Err())
	require.NoError(t, c.Migrate(within(t), 0, c.Masters()[1]))
	require.Equal(t, "value", client.Get(within(t), key).Val())
	useAll(t, client)

	replica := c.Addrs()[3]
	require.NoError(t, c.Promote(within(t), replica))
	require.NoError(t, c.Kill(first))
	useAll(t, client)
	require.Equal(t, replica, client.SlotMap().Master(1))

	// From now on, the certificate of the nodes is only valid for their host name.
	ca.issue("named", "localhost")
	for _, addr := range c.Addrs()[1:] {
		for _, set := range [][]any{
			{"tls-cert-file", ca.path("named.pem"), "tls-key-file", ca.path("named.key")},
			{"cluster-announce-hostname", "localhost"},
			{"cluster-preferred-endpoint-type", "hostname"},
		} {
			_, err := c.Do(within(t), addr, append([]any{"CONFIG", "SET"}, set...)...)
			require.NoError(t, err)
		}
	}
	named := "localhost" + strings.TrimPrefix(c.Addrs()[1], "127.0.0.1")
	require.Eventually(t, func() bool {
		slots, err := c.Do(within(t), c.Addrs()[1], "CLUSTER", "SLOTS")
		return err == nil && !strings.Contains(fmt.Sprint(slots), "[?")
	}, harness.Timeout, 10*time.Millisecond, "the nodes tell each other their names")
	client = connect(t, named, mutual)
	for _, shard := range client.SlotMap().Shards() {
		require.Contains(t, shard.Master.Addr, "localhost:")
	}
	useAll(t, client)
}

// useAll uses every kind of connection, on all masters.
func useAll(t *testing.T, client *slotmesh.Client) {
	t.Helper()
	ctx := within(t)
	keys := harness.KeysOfMasters(client, 2)
	_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, key := range keys {
			p.Set(ctx, key, "1", 0)
		}
		return nil
	})
	require.NoError(t, err)
	for _, key := range keys {
		require.Equal(t, "1", client.Get(ctx, key).Val())
		require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
			return err
		}, key))
	}
	_, err = batch.MGet(ctx, client, keys)
	require.NoError(t, err)

	sub := client.Subscribe(ctx, "news")
	defer sub.Close()
	_, err = sub.Receive(ctx)
	require.NoError(t, err)
	require.NoError(t, client.Publish(ctx, "news", "hello").Err())
	message, err := sub.ReceiveMessage(ctx)
	require.NoError(t, err)
	require.Equal(t, "hello", message.Payload)
	for _, key := range keys {
		shard := client.SSubscribe(ctx, key)
		_, err = shard.Receive(ctx)
		require.NoError(t, err)
		require.NoError(t, client.SPublish(ctx, key, "hello").Err())
		message, err := shard.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.Equal(t, "hello", message.Payload)
		require.NoError(t, shard.Close())
	}
	var nodes atomic.Int32
	require.NoError(t, client.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		nodes.Add(1)
		return node.Ping(ctx).Err()
	}))
	require.EqualValues(t, 3, nodes.Load())
}
