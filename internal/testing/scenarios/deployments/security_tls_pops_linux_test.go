//go:build integration

package deployments_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A narrowConn receives at a limited rate, so that the server's socket fills as it does on a network.
type narrowConn struct{ net.Conn }

func (c narrowConn) Read(p []byte) (int, error) {
	time.Sleep(200 * time.Microsecond)
	return c.Conn.Read(p[:min(len(p), 4<<10)])
}

// dialNarrow opens a connection with the segments of Ethernet, by which the server's kernel sizes its send buffer.
func dialNarrow(ctx context.Context, network, addr string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		return errors.Join(raw.Control(func(fd uintptr) {
			err = errors.Join(
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460),
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 8<<10))
		}), err)
	}}
	nc, err := dialer.DialContext(ctx, network, addr)
	return narrowConn{nc}, err
}

// With TLS, Redis closes a connection if replies pile up behind its full socket. That mostly hits a new connection, whose
// buffers are still small.
func TestPopsOverTLSLoseNoJob(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	secure := &tls.Config{RootCAs: ca.pool, ServerName: "localhost", Certificates: []tls.Certificate{ca.issue("node", "localhost", net.IPv4(127, 0, 0, 1))}}
	server := realcluster.Start(t, realcluster.Config{Standalone: true, TLS: &realcluster.TLS{
		Cert: ca.path("node.pem"), Key: ca.path("node.key"), CA: ca.path("ca.pem"), Client: secure,
	}})
	const starts, workers, each = 10, 96, 10
	const fill = "for i = 1, ARGV[1] do redis.call('rpush', KEYS[1], string.rep('j', 1024 + math.random(2048))) end return 1"
	for range starts {
		ctx := within(t)
		_, err := server.Do(ctx, server.Addrs()[0], "eval", fill, 1, "jobs", workers*each)
		require.NoError(t, err)
		client := slotmesh.NewClient(&redis.Options{Addr: server.Addrs()[0], Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dialNarrow(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return tls.Client(nc, secure), nil
		}})
		var taken atomic.Int64
		var all sync.WaitGroup
		for range workers {
			all.Go(func() {
				for range each {
					if err := client.LPop(ctx, "jobs").Err(); err == nil {
						taken.Add(1)
					}
				}
			})
		}
		all.Wait()
		assert.NoError(t, client.Close())
		require.EqualValues(t, workers*each, taken.Load())
	}
}
