package realcluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TLS describes how the nodes use TLS.
type TLS struct {
	// Cert, Key and CA are the paths of PEM files:
	//   - Cert is the certificate of the nodes. They also use it when they connect to each other.
	//   - Key is the private key for Cert.
	//   - CA is the authority that has signed the certificates of the nodes and the clients.
	Cert, Key, CA string

	// Client is the configuration with which the Cluster itself connects to its nodes. By default, the nodes accept only
	// clients with a certificate. The directive tls-auth-clients changes this.
	Client *tls.Config
}

// portLines returns the directives for the port of a node. If t is nil, the node uses plain connections.
func (t *TLS) portLines(port int) []string {
	if t == nil {
		return []string{"port " + strconv.Itoa(port)}
	}
	return []string{
		"port 0",
		"tls-port " + strconv.Itoa(port),
		"tls-cluster yes",
		"tls-replication yes",
		"tls-cert-file " + strconv.Quote(t.Cert),
		"tls-key-file " + strconv.Quote(t.Key),
		"tls-ca-cert-file " + strconv.Quote(t.CA),
	}
}

// secure returns a TLS connection over conn. If t is nil, it returns conn.
func (t *TLS) secure(conn net.Conn) net.Conn {
	if t == nil {
		return conn
	}
	return tls.Client(conn, t.Client)
}

// NewTLS makes a self-signed certificate that nodes and clients share. It is valid for the given name, but for no IP address.
func NewTLS(tb testing.TB, name string) *TLS {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(tb, err)
	template := &x509.Certificate{DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	template.Subject.CommonName = "test"
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(tb, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(tb, err)
	both := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	file := filepath.Join(tb.TempDir(), "tls.pem")
	require.NoError(tb, os.WriteFile(file, both, 0o600))
	pair, err := tls.X509KeyPair(both, both)
	require.NoError(tb, err)
	config := &tls.Config{ServerName: name, RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AddCert(pair.Leaf)
	return &TLS{Cert: file, Key: file, CA: file, Client: config}
}
