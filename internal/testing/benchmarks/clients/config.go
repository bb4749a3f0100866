package clients

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
)

// Config tells a client how to reach a cluster. All other options of the client keep their defaults.
type Config struct {
	Addrs []string
	// CA is a certificate in PEM format. If it is set, the client uses TLS and trusts this certificate.
	CA []byte
	// Proxies maps the address of each node to the address of its proxy. If it is nil, the client connects
	// directly.
	Proxies map[string]string
	// Timeout is the read and write timeout. 0 selects the default of the client.
	Timeout time.Duration
	// Instrumented gives the client one hook. slotmesh also gets LogTrace.
	Instrumented bool
	// PoolSize is the number of connections that go-redis may open to each node. 0 selects its default.
	PoolSize int

	contextTimeout bool // ContextTimeoutEnabled of go-redis
	ownPoolSize    int  // PoolSize of slotmesh
}

// ServerName is the name that the certificate of the nodes must contain.
const ServerName = "localhost"

// TLS returns the TLS configuration, or nil for plain connections.
func (c Config) TLS() *tls.Config {
	if c.CA == nil {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.CA)
	return &tls.Config{RootCAs: roots, ServerName: ServerName}
}

// ProxyOf returns the address of a node's proxy, or the node's own address if it has none.
func (c Config) ProxyOf(addr string) string { return cmp.Or(c.Proxies[addr], addr) }

// Dialer returns a function that connects to the proxy of a node, or nil if there are no proxies.
func (c Config) Dialer() func(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.Proxies == nil {
		return nil
	}
	dial := new(net.Dialer).DialContext
	if secure := c.TLS(); secure != nil {
		dial = (&tls.Dialer{Config: secure}).DialContext
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return dial(ctx, network, c.ProxyOf(addr))
	}
}

// NewGoRedis returns a ClusterClient of go-redis with this configuration.
func (c Config) NewGoRedis() *redis.ClusterClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Addrs, TLSConfig: c.TLS(), Dialer: c.Dialer(), ReadTimeout: c.Timeout, WriteTimeout: c.Timeout,
		PoolSize: c.PoolSize, PipelinePoolSize: c.PoolSize, ContextTimeoutEnabled: c.contextTimeout,
	})
	if c.Instrumented {
		client.AddHook(goRedisHook{})
	}
	return client
}
