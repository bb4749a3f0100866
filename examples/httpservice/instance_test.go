//go:build integration

package main

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// inVirtualTime runs a test with a cluster of three masters. Each master has one replica. All connections are in
// memory, and time passes only while all goroutines wait. So the tests can wait for deadlines without taking long.
func inVirtualTime(t *testing.T, test func(t *testing.T, cluster *clustertest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, clustertest.Start(t, clustertest.Config{Replicas: 1, InMemory: true}))
	})
}

// instance is a running instance of the service.
type instance struct {
	t        *testing.T
	listener *pipeListener
	stop     context.CancelFunc // begins the shutdown
	stopped  chan error         // receives the result of the function serve
}

// startInstance starts an instance. By default, the deadline is 1 s and the rate limit is 100 requests.
func startInstance(t *testing.T, cluster *clustertest.Cluster, set settings) *instance {
	set.deadline, set.limit = cmp.Or(set.deadline, time.Second), cmp.Or(set.limit, 100)
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: cluster.Dialer})
	require.NoError(t, client.Refresh(t.Context()))
	ctx, stop := context.WithCancel(context.Background())
	i := &instance{t, newPipeListener(), stop, make(chan error, 1)}
	service := newService(client, set, slog.New(slog.NewTextHandler(t.Output(), nil)))
	var running sync.WaitGroup
	running.Go(func() { i.stopped <- serve(ctx, i.listener, service, set.drain) })
	t.Cleanup(func() {
		stop()
		running.Wait()
		_ = client.Close()
	})
	synctest.Wait() // wait until the instance has subscribed
	return i
}

// caller sends requests to an instance, and keeps its cookies.
type caller struct {
	t    *testing.T
	url  string
	http http.Client
}

// caller returns a caller with the IP address ip.
func (i *instance) caller(ip string) *caller {
	jar, err := cookiejar.New(nil)
	require.NoError(i.t, err)
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return i.listener.dial(ctx, ip) }}
	i.t.Cleanup(transport.CloseIdleConnections)
	return &caller{i.t, "http://service", http.Client{Transport: transport, Jar: jar}}
}

// send sends a request as curl does, and returns the response with its body.
func (c *caller) send(method, path, body string) (*http.Response, string) {
	r, err := http.NewRequestWithContext(context.Background(), method, c.url+path, strings.NewReader(body))
	require.NoError(c.t, err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := c.http.Do(r)
	if err != nil {
		return &http.Response{Status: err.Error()}, ""
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return &http.Response{Status: err.Error()}, ""
	}
	return response, string(text)
}

// status sends a request without a body and returns the status. It is 0 if no response came.
func (c *caller) status(method, path string) int {
	response, _ := c.send(method, path, "")
	return response.StatusCode
}

// pipeListener accepts connections in memory.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) dial(ctx context.Context, ip string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- pipeConn{server, &net.TCPAddr{IP: net.ParseIP(ip), Port: 1}}:
		return client, nil
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// pipeConn is a connection from the address `remote`.
type pipeConn struct {
	net.Conn
	remote net.Addr
}

func (c pipeConn) RemoteAddr() net.Addr { return c.remote }
