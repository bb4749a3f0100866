package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/layout"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/shared/address"
)

// Options says how to reach the nodes of a cluster.
type Options struct {
	// Addrs has the addresses of one or more nodes, as "host:port". It may be empty if the first operation is Create.
	Addrs []string

	// Username and Password must be valid on all nodes. A node also uses these credentials when it migrates keys to
	// another node.
	Username, Password string

	// CredentialsProviderContext replaces Username and Password. It is called for each new connection, and each time a
	// batch of keys is moved. Because the calls are frequent, the function should cache its result.
	CredentialsProviderContext func(context.Context) (username, password string, err error)

	// TLSConfig switches TLS on. Without a ServerName, each certificate must be valid for the IP address of its node,
	// for the host name that the node announces, or for a host name in Addrs.
	TLSConfig *tls.Config

	// Dialer opens the connections. If it is set, it is also responsible for TLS. With TLSConfig, a *net.TCPConn is refused.
	Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

	// Translate returns the address to dial for an address that the cluster announces, for example behind NAT.
	Translate func(addr string) string

	// Locate returns the host and the zone of a node. Create uses them to spread the nodes of a shard over different
	// hosts and zones. Health uses them to check that the nodes are spread.
	//
	// If Locate returns an empty host, the host in addr is used. If it returns an empty zone, Valkey's
	// availability-zone setting is used.
	Locate func(addr string) (host, zone string)

	// Timeout is how long a node may take to answer. It is also how long a plan waits for another plan to release the
	// cluster's lock. Defaults to 5 s.
	Timeout time.Duration

	// Patience is how long a step of a plan keeps retrying while it makes no progress. It should be longer than a
	// failover takes. Defaults to 1 min.
	Patience time.Duration
}

// String describes the options without the password.
func (o Options) String() string {
	return fmt.Sprintf("admin.Options{%d addresses, user %q, TLS %t}", len(o.Addrs), o.Username, o.TLSConfig != nil)
}

// GoString is like String, for the verb %#v.
func (o Options) GoString() string { return o.String() }

// Format prints the result of String for every verb. Without Format, a verb such as %d would print the password.
func (o Options) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, o.String()) }

func (o *Options) fill() error {
	for i, addr := range o.Addrs {
		if err := address.CheckTCP(addr); err != nil {
			return fmt.Errorf("address %d of Options.Addrs: %w", i+1, err)
		}
	}
	if o.Timeout < 0 || o.Patience < 0 {
		return errors.New("Options.Timeout and Options.Patience must not be negative")
	}
	o.Addrs, o.Timeout, o.Patience = slices.Clone(o.Addrs), cmp.Or(o.Timeout, 5*time.Second), cmp.Or(o.Patience, time.Minute)
	if o.CredentialsProviderContext == nil {
		o.CredentialsProviderContext = func(context.Context) (string, string, error) { return o.Username, o.Password, nil }
	}
	switch {
	case o.Dialer == nil && o.TLSConfig != nil:
		o.Dialer = o.dialTLS
	case o.Dialer == nil:
		o.Dialer = new(net.Dialer).DialContext
	case o.TLSConfig != nil:
		o.Dialer = refusingPlainTCP(o.Dialer)
	}
	if o.Translate == nil {
		o.Translate = func(addr string) string { return addr }
	}
	if o.Locate == nil {
		o.Locate = func(string) (host, zone string) { return "", "" }
	}
	return nil
}

// dialTLS also accepts a certificate for the name of a seed. Managed services list their nodes by IP address, but their
// certificates have only the name of the service.
func (o *Options) dialTLS(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := dialWithConfig(ctx, network, addr, o.TLSConfig)
	mismatch, ok := errors.AsType[x509.HostnameError](err)
	if !ok || o.TLSConfig.ServerName != "" {
		return conn, err
	}
	for _, seed := range o.Addrs {
		if name, _, _ := net.SplitHostPort(seed); net.ParseIP(name) == nil && mismatch.Certificate.VerifyHostname(name) == nil {
			config := o.TLSConfig.Clone()
			config.ServerName = name
			return dialWithConfig(ctx, network, addr, config)
		}
	}
	return nil, err
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// refusingPlainTCP keeps the password from a connection that is certainly not encrypted.
func refusingPlainTCP(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if _, plain := conn.(*net.TCPConn); plain && err == nil {
			_ = conn.Close()
			return nil, errors.New("Options.TLSConfig is set, but the dialer has connected without TLS: let it set up TLS, or remove it")
		}
		return conn, err
	}
}

// dialWithConfig is like tls.Dialer, but tells a silent handshake from a silent host. Most servers do not answer a
// handshake at a port without TLS.
func dialWithConfig(ctx context.Context, network, addr string, config *tls.Config) (net.Conn, error) {
	raw, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(addr)
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no answer to the TLS handshake (if the node does not use TLS at this port, leave out Options.TLSConfig and rediss://): %w", err)
		}
		return nil, err
	}
	return conn, nil
}

// An Admin operates one cluster. It is safe for concurrent use, and runs nothing in the background.
type Admin struct {
	opts     *Options
	surveyor *survey.Surveyor

	lastReading atomic.Pointer[reading] // counters from the previous Metrics call, used to compute rates
	strayless   *sync.Map               // for the ID of a master, the last straySearch of Health there
}

// New returns an Admin. It does not connect yet.
func New(opts Options) (*Admin, error) {
	if err := opts.fill(); err != nil {
		return nil, failed("new", err)
	}
	pool := &link.Pool{
		Dial:        func(ctx context.Context, addr string) (net.Conn, error) { return opts.Dialer(ctx, "tcp", addr) },
		Credentials: opts.CredentialsProviderContext,
		Timeout:     opts.Timeout,
	}
	surveyor := &survey.Surveyor{Pool: pool, Seeds: opts.Addrs, Translate: opts.Translate, Patience: opts.Patience}
	return &Admin{opts: &opts, surveyor: surveyor, strayless: new(sync.Map)}, nil
}

// Format prints the options for every verb, without the password.
func (a *Admin) Format(f fmt.State, _ rune) { _, _ = fmt.Fprintf(f, "admin.Admin{%v}", a.opts) }

// Close closes the connections. To stop a running plan, cancel its context. A move then takes up to a second to finish its open slots,
// and lets a running MIGRATE end.
func (a *Admin) Close() error {
	a.surveyor.Pool.Close()
	return nil
}

// look asks all nodes for their state. If a slot appears to have no owner, look asks again. The nodes answer at
// different moments, so a slot that has just changed its owner can be missing from the answers.
func (a *Admin) look(ctx context.Context) (*survey.Cluster, error) {
	return a.lookWithin(ctx, a.opts.Timeout)
}

// lookWithin is like look, but uses the given timeout for each node.
func (a *Admin) lookWithin(ctx context.Context, timeout time.Duration) (*survey.Cluster, error) {
	c, err := a.surveyor.TakeWithin(ctx, timeout)
	if err == nil && slices.Contains(c.Owner[:], nil) {
		return a.surveyor.TakeWithin(ctx, timeout)
	}
	return c, err
}

func (a *Admin) place(n *survey.Node) layout.Place {
	host, zone := a.opts.Locate(n.Addr)
	inAddr, _, _ := net.SplitHostPort(n.Addr)
	return layout.Place{Host: cmp.Or(host, inAddr), Zone: cmp.Or(zone, n.Info["availability_zone"])}
}
