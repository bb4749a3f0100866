package opsconn

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
)

// TLS has the settings for TLS with one cluster or server.
type TLS struct {
	FlagPrefix    string // of the flags that a message names
	On, Insecure  bool
	ServerName    string
	CA, Cert, Key string // paths
	ExtraCA       string // without CA, this authority is trusted beside those of the system

	envPrefix string
}

// TLSFromEnv returns settings with the files that the variables with the given prefix name, such as OPS_CA.
func TLSFromEnv(flagPrefix, envPrefix string) TLS {
	path := func(name string) string { return strings.TrimSpace(os.Getenv(envPrefix + name)) }
	return TLS{FlagPrefix: flagPrefix, CA: path("CA"), Cert: path("CERT"), Key: path("KEY"), envPrefix: envPrefix}
}

// Adopt adds what a URL says about TLS. The configuration is nil for the scheme redis.
func (t *TLS) Adopt(config *tls.Config) {
	if config != nil {
		t.On, t.Insecure, t.ServerName = true, t.Insecure || config.InsecureSkipVerify, cmp.Or(t.ServerName, config.ServerName)
	}
}

// Wanted reports whether any setting asks for TLS.
func (t *TLS) Wanted() bool {
	return t.On || t.Insecure || cmp.Or(t.ServerName, t.CA, t.Cert, t.Key) != ""
}

// Load reads the files. Each connection reads the client certificate again, so a renewed one needs no restart.
func (t *TLS) Load() (*tls.Config, error) {
	if (t.Cert == "") != (t.Key == "") {
		return nil, fmt.Errorf("a client certificate needs both -%[1]scert and -%[1]skey, or %[2]sCERT and %[2]sKEY", t.FlagPrefix, t.envPrefix)
	}
	config := &tls.Config{ServerName: t.ServerName, InsecureSkipVerify: t.Insecure}
	if ca := cmp.Or(t.CA, t.ExtraCA); ca != "" {
		config.RootCAs = x509.NewCertPool()
		if t.CA == "" {
			system, _ := x509.SystemCertPool() // nil if the system has none
			config.RootCAs = cmp.Or(system, config.RootCAs)
		}
		if pem, err := readPEM(ca); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, cmp.Or(err, fmt.Errorf("%s has no certificate", ca))
		}
	}
	if t.Cert == "" {
		return config, nil
	}
	pair, err := t.loadPair()
	if err != nil {
		return nil, err
	}
	var latest atomic.Pointer[tls.Certificate]
	latest.Store(&pair)
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if renewed, err := t.loadPair(); err == nil { // while only one of the two files is new, the previous pair stays in use
			latest.Store(&renewed)
		}
		return latest.Load(), nil
	}
	return config, nil
}

func (t *TLS) loadPair() (tls.Certificate, error) {
	cert, certErr := readPEM(t.Cert)
	key, keyErr := readPEM(t.Key)
	pair, err := tls.X509KeyPair(cert, key)
	encrypted := bytes.Contains(key, []byte("BEGIN ENCRYPTED PRIVATE KEY")) || bytes.Contains(key, []byte("Proc-Type: 4,ENCRYPTED"))
	if err != nil && encrypted {
		return pair, fmt.Errorf("the key in %[1]s has a passphrase: write a copy without it, with openssl pkey -in %[1]s -out FILE", t.Key)
	}
	if err = cmp.Or(certErr, keyErr, err); err != nil {
		return pair, fmt.Errorf("load %s and %s: %w", t.Cert, t.Key, err)
	}
	return pair, nil
}

// readPEM reads a file that an editor may have saved with other line ends, with a byte order mark, or as UTF-16. PEM
// has only printable ASCII, so it is enough to drop all other bytes.
func readPEM(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	text = bytes.Map(func(r rune) rune {
		if r == 0 || r > '~' {
			return -1
		}
		return r
	}, text)
	return bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n")), err
}
