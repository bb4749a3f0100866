//go:build integration

package harness

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// Proxies are load balancers in front of a cluster, one for each node. Unlike the nodes, they support TLS.
// They can also close client connections.
type Proxies struct {
	cluster *Cluster
	network transport.Network // connects clients to the proxies
	front   map[string]string // address of a node -> address of its proxy
	roots   *x509.CertPool    // certificates that clients trust; nil without TLS

	mu   sync.Mutex
	open map[net.Conn]bool // connections of clients
	work sync.WaitGroup
}

// StartProxies starts proxies that stop when the test ends. If withTLS is true, the cluster must listen on real
// sockets, not in memory.
func (c *Cluster) StartProxies(withTLS bool) *Proxies {
	c.T.Helper()
	p := &Proxies{cluster: c, network: transport.TCP(), front: make(map[string]string), open: make(map[net.Conn]bool)}
	if c.virtual {
		p.network = transport.NewMemory()
	}
	var cert tls.Certificate
	if withTLS {
		cert = p.selfSigned()
	}
	c.T.Cleanup(p.work.Wait)
	c.T.Cleanup(p.Close)
	for _, node := range c.Addrs() {
		l, err := p.network.Listen(c.T.Context(), "127.0.0.1:0")
		require.NoError(c.T, err)
		c.T.Cleanup(func() { _ = l.Close() })
		p.front[node] = l.Addr().String()
		if withTLS {
			l = tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{cert}})
		}
		p.work.Go(func() { p.serve(l, node) })
	}
	return p
}

// selfSigned returns a certificate for 127.0.0.1 and adds it to p.roots.
func (p *Proxies) selfSigned() tls.Certificate {
	t := p.cluster.T
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, &key.PublicKey, key)
	require.NoError(t, err)
	cert, err = x509.ParseCertificate(der)
	require.NoError(t, err)
	p.roots = x509.NewCertPool()
	p.roots.AddCert(cert)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// Use is an option for Connect: the client connects to the proxies.
func (p *Proxies) Use(o *slotmesh.Options) {
	if p.roots == nil {
		o.Dialer = func(ctx context.Context, _, addr string) (net.Conn, error) { return p.network.Dial(ctx, p.front[addr]) }
		return
	}
	o.Dialer = nil
	o.TLSConfig = &tls.Config{RootCAs: p.roots}
	o.Translate = func(addr string) string { return p.front[addr] }
	seeds := make([]string, len(o.Addrs))
	for i, addr := range o.Addrs {
		seeds[i] = p.front[addr]
	}
	o.Addrs = seeds
}

func (p *Proxies) serve(l net.Listener, node string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		p.open[client] = true
		p.mu.Unlock()
		p.work.Go(func() { p.pass(client, node) })
	}
}

// pass copies data between client and node in both directions, until one of them closes the connection.
func (p *Proxies) pass(client net.Conn, node string) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		_ = client.Close()
		delete(p.open, client)
	}()
	server, err := p.cluster.Dialer(context.Background(), "tcp", node)
	if err != nil {
		return
	}
	p.work.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	})
	_, _ = io.Copy(client, server)
}

// Close closes the connections of all clients. With TLS, it sends a close message first.
func (p *Proxies) Close() { p.each(func(client net.Conn) { _ = client.Close() }) }

// Reset resets the connections of all clients.
func (p *Proxies) Reset() { p.each(func(client net.Conn) { _ = transport.Reset(client) }) }

func (p *Proxies) each(f func(client net.Conn)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for client := range p.open {
		f(client)
	}
}

// Idle reports whether no client is connected.
func (p *Proxies) Idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) == 0
}
