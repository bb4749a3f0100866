package dialer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// A tlsDialer opens TLS connections. If ServerName is not set, it accepts a certificate for the node's host or for the
// host name of any seed.
//
// Managed services need this: they list their nodes by IP address, but their certificates contain only the name of the
// service.
type tlsDialer struct {
	tcp       nameDialer
	config    *tls.Config
	seedNames []string               // host names of the seeds; seeds that are given as IP addresses are left out
	replicas  []string               // Options.ReplicaAddrs
	nameOfIPs atomic.Pointer[string] // ServerName to try first when dialling an IP address; if nil, use the IP address
}

// TLS returns a dialer for TLS connections. The timeout includes the handshake, and 0 means no limit.
func TLS(config *tls.Config, timeout time.Duration, seeds, replicas []string) Func {
	d := &tlsDialer{tcp: newNameDialer(new(net.Dialer).DialContext, timeout), config: config, replicas: replicas}
	for _, addr := range seeds {
		if host, _, _ := net.SplitHostPort(addr); !isIP(host) {
			d.seedNames = append(d.seedNames, host)
			d.nameOfIPs.CompareAndSwap(nil, &host)
		}
	}
	return d.dial
}

// dial opens a TLS connection to addr.
//
// Several host names may be acceptable (see tlsDialer), but package tls verifies the certificate against only one name
// per connection. So dial first tries the most likely name. If the certificate is for another acceptable name, dial
// connects again with that name.
func (d *tlsDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	// redis.ParseURL sets ServerName to the host of the master. That says nothing about the name of a replica.
	hasOwnName := slices.Contains(d.replicas, addr) && slices.Contains(d.seedNames, d.config.ServerName)
	if d.config.ServerName != "" && !hasOwnName {
		return d.dialAs(ctx, network, addr, d.config.ServerName)
	}
	host, _, _ := net.SplitHostPort(addr)
	name := host
	if usual := d.nameOfIPs.Load(); usual != nil && isIP(host) {
		name = *usual
	}
	nc, err := d.dialAs(ctx, network, addr, name)
	mismatch, ok := errors.AsType[x509.HostnameError](err)
	if !ok {
		return nc, err
	}
	if mismatch.Certificate.VerifyHostname(host) == nil {
		d.nameOfIPs.Store(nil)
		return d.dialAs(ctx, network, addr, host)
	}
	for _, name := range d.seedNames {
		if mismatch.Certificate.VerifyHostname(name) == nil {
			d.nameOfIPs.Store(&name)
			return d.dialAs(ctx, network, addr, name)
		}
	}
	return nil, err
}

// dialAs connects to addr and verifies that the certificate is valid for the given name.
//
// If the handshake times out, the error text says that the port may not use TLS. This is a likely cause, because most
// servers do not answer a TLS handshake on a port without TLS.
func (d *tlsDialer) dialAs(ctx context.Context, network, addr, name string) (net.Conn, error) {
	begun := time.Now()
	raw, err := d.tcp.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	secure := WithFullRecords(d.config)
	secure.ServerName = name
	ctx, cancel := d.beforeEnd(ctx, begun)
	defer cancel()
	nc := tls.Client(raw, secure)
	if err := nc.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no answer to the TLS handshake: if the node does not use TLS at this port, set no TLSConfig: %w", err)
		}
		return nil, err
	}
	return nc, nil
}

// beforeEnd returns the context for the TLS handshake. This context expires shortly before the whole dial times out.
// So if the server does not answer the handshake, the caller gets an error about the handshake instead of a general
// timeout.
func (d *tlsDialer) beforeEnd(ctx context.Context, begun time.Time) (context.Context, context.CancelFunc) {
	end, limited := ctx.Deadline()
	if d.tcp.timeout > 0 && (!limited || begun.Add(d.tcp.timeout).Before(end)) {
		end, limited = begun.Add(d.tcp.timeout), true
	}
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-time.Until(end)/20))
}

// WithFullRecords returns a copy of c whose connections write up to 16 KiB in one TLS record, or nil if c is nil.
//
// By default, Go's first records have only a few KB, and Redis replies after each. The replies to one pipeline would pile up
// step by step, which can lose them: see node.Bugs.CutsPiledReplies.
func WithFullRecords(c *tls.Config) *tls.Config {
	if c == nil {
		return nil
	}
	c = c.Clone()
	c.DynamicRecordSizingDisabled = true
	return c
}
