//go:build integration

package opsconn

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRenewedCertificateNeedsNoRestart(t *testing.T) {
	certFile, keyFile := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	write := func(file, kind string, der []byte) {
		require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	issue := func() (cert, key []byte) {
		public, private, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		cert, err = x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
		require.NoError(t, err)
		key, err = x509.MarshalPKCS8PrivateKey(private)
		require.NoError(t, err)
		return cert, key
	}
	first, key := issue()
	write(certFile, "CERTIFICATE", first)
	write(keyFile, "PRIVATE KEY", key)
	config, err := (&TLS{Cert: certFile, Key: keyFile}).Load()
	require.NoError(t, err)
	offered := func() []byte {
		pair, err := config.GetClientCertificate(nil)
		require.NoError(t, err)
		return pair.Certificate[0]
	}

	second, key := issue()
	write(certFile, "CERTIFICATE", second)
	require.Equal(t, first, offered(), "while the key is still the old one")
	write(keyFile, "PRIVATE KEY", key)
	require.Equal(t, second, offered())
}

func TestKeyWithAPassphraseIsNamed(t *testing.T) {
	for _, key := range []*pem.Block{
		{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("key")},
		{Type: "EC PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED"}, Bytes: []byte("key")},
	} {
		file := filepath.Join(t.TempDir(), "key")
		require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(key), 0o600))
		_, err := (&TLS{Cert: file, Key: file}).Load()
		require.ErrorContains(t, err, "has a passphrase")
	}
}
