package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"os"
)

// tlsFlags are the flags for TLS with one cluster or server.
type tlsFlags struct {
	prefix              string // of the names of the flags
	on, insecure        bool
	name, ca, cert, key string
	extraCA             string // without `ca`, this authority is trusted beside those of the system
}

func (f *tlsFlags) declare(flags *flag.FlagSet, prefix, envPrefix string) {
	f.prefix = prefix
	flags.BoolVar(&f.on, prefix+"tls", false, "use TLS; the flags for certificates imply it")
	flags.BoolVar(&f.insecure, prefix+"insecure", false, "accept any certificate")
	flags.StringVar(&f.name, prefix+"server-name", "", "the `name` in the certificates of the nodes (default their hosts)")
	flags.StringVar(&f.ca, prefix+"ca", os.Getenv(envPrefix+"CA"), "`file` with the certificate authority")
	flags.StringVar(&f.cert, prefix+"cert", os.Getenv(envPrefix+"CERT"), "`file` with the client certificate")
	flags.StringVar(&f.key, prefix+"key", os.Getenv(envPrefix+"KEY"), "`file` with the key of the client certificate")
}

// adopt adds what a URL says about TLS. The configuration is nil for the scheme redis.
func (f *tlsFlags) adopt(config *tls.Config) {
	if config != nil {
		f.on, f.insecure, f.name = true, f.insecure || config.InsecureSkipVerify, cmp.Or(f.name, config.ServerName)
	}
}

func (f *tlsFlags) wanted() bool {
	return f.on || f.insecure || cmp.Or(f.name, f.ca, f.cert, f.key) != ""
}

func (f *tlsFlags) load() (*tls.Config, error) {
	if (f.cert == "") != (f.key == "") {
		return nil, fmt.Errorf("a client certificate needs both -%scert and -%skey", f.prefix, f.prefix)
	}
	config := &tls.Config{ServerName: f.name, InsecureSkipVerify: f.insecure}
	if ca := cmp.Or(f.ca, f.extraCA); ca != "" {
		config.RootCAs = x509.NewCertPool()
		if f.ca == "" {
			system, _ := x509.SystemCertPool() // nil if the system has none
			config.RootCAs = cmp.Or(system, config.RootCAs)
		}
		if pem, err := readPEM(ca); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, cmp.Or(err, fmt.Errorf("%s has no certificate", ca))
		}
	}
	if f.cert == "" {
		return config, nil
	}
	cert, certErr := readPEM(f.cert)
	key, keyErr := readPEM(f.key)
	pair, err := tls.X509KeyPair(cert, key)
	if err = cmp.Or(certErr, keyErr, err); err != nil {
		return nil, fmt.Errorf("load %s and %s: %w", f.cert, f.key, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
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
