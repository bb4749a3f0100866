package clustertest

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// A Certificate is the kind of certificate that the nodes present. The zero value means no TLS.
type Certificate int

const (
	// ValidCertificate is valid for the hosts 127.0.0.1 and localhost.
	ValidCertificate Certificate = iota + 1
	// ExpiredCertificate has expired, both in real time and in the virtual time of testing/synctest.
	ExpiredCertificate
	// WrongHostCertificate is valid only for the host "other.invalid", so clients reject it.
	WrongHostCertificate
)

// An identity is the self-signed certificate of all nodes of a cluster.
type identity struct {
	leaf   *x509.Certificate
	server *tls.Config
}

func (kind Certificate) template() (*x509.Certificate, error) {
	year := func(y int) time.Time { return time.Date(y, time.January, 1, 0, 0, 0, 0, time.UTC) }
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: "clustertest"}, NotBefore: year(1990), NotAfter: year(2200),
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		IsCA: true, BasicConstraintsValid: true,
	}
	switch kind {
	case ValidCertificate:
	case ExpiredCertificate:
		t.NotAfter = year(1999)
	case WrongHostCertificate:
		t.DNSNames, t.IPAddresses = []string{"other.invalid"}, nil
	default:
		return nil, fmt.Errorf("clustertest: TLS is %d: use ValidCertificate, ExpiredCertificate or WrongHostCertificate", kind)
	}
	return t, nil
}

func newIdentity(kind Certificate) (*identity, error) {
	if kind == 0 {
		return nil, nil
	}
	template, err := kind.template()
	if err != nil {
		return nil, err
	}
	cert, err := selfSign(template)
	if err != nil {
		return nil, fmt.Errorf("clustertest: make a certificate: %w", err)
	}
	return &identity{cert.Leaf, &tls.Config{Certificates: []tls.Certificate{cert}}}, nil
}

func selfSign(template *x509.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}

// TLSConfig returns a new TLS configuration for clients, or nil if [Config.TLS] is not set. The configuration trusts
// the issuer of the nodes' certificate. All other checks stay on, so clients reject [ExpiredCertificate] and
// [WrongHostCertificate].
func (c *Cluster) TLSConfig() *tls.Config {
	if c.identity == nil {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AddCert(c.identity.leaf)
	return &tls.Config{RootCAs: roots}
}

// CertificatePEM returns the certificate to trust, for clients that read it from a file. Without [Config.TLS] it returns nil.
func (c *Cluster) CertificatePEM() []byte {
	if c.identity == nil {
		return nil
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.identity.leaf.Raw})
}

func (c *Cluster) dial(ctx context.Context, addr string, config *tls.Config) (net.Conn, error) {
	conn, err := c.network.Dial(ctx, addr)
	if err != nil || config == nil {
		return conn, err
	}
	host, _, _ := net.SplitHostPort(addr)
	config.ServerName = cmp.Or(config.ServerName, host)
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("clustertest: TLS handshake with %s: %w", addr, err)
	}
	return abruptConn{secure}, nil
}

// dialTrusting connects to a node and accepts its certificate even if it has expired or names the wrong host.
func (c *Cluster) dialTrusting(ctx context.Context, _, addr string) (net.Conn, error) {
	config := c.TLSConfig()
	if config != nil {
		config.ServerName, config.Time = c.identity.leaf.DNSNames[0], func() time.Time { return c.identity.leaf.NotBefore }
	}
	return c.dial(ctx, addr, config)
}

// wrapClient wraps a connection that the node has accepted, so that m.clientLink can block its traffic. It also adds
// TLS if the cluster uses TLS.
func (m *member) wrapClient(conn net.Conn) net.Conn {
	conn = transport.Link{In: m.clientLink, Out: m.clientLink}.Wrap(conn)
	if id := m.cluster.identity; id != nil {
		return abruptConn{tls.Server(conn, id.server)}
	}
	return conn
}

// An abruptConn is a TLS connection whose Close does not send the TLS alert close_notify. Sending the alert could
// block if the link is cut.
type abruptConn struct{ *tls.Conn }

func (c abruptConn) Close() error { return c.NetConn().Close() }
