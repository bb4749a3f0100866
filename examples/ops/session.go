package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin"
)

// A session is one run of a command.
type session struct {
	flags          *flag.FlagSet
	admin          *admin.Admin
	stdout, stderr io.Writer
	json           bool
}

func (s *session) run(ctx context.Context, c command, words []string) error {
	s.flags = flag.NewFlagSet("ops "+c.name+" "+c.args, flag.ContinueOnError)
	s.flags.SetOutput(s.stderr)
	s.flags.BoolVar(&s.json, "json", false, "print JSON, one value on each line")
	options, do := s.connectionFlags(), c.prepare(s)
	args, err := s.parse(c, words)
	if err != nil {
		return err
	}
	opts, err := options()
	if err != nil {
		return err
	}
	if len(opts.Addrs) == 0 && !slices.Contains([]string{"create", "verify", "prune"}, c.name) {
		return s.usage("name a node of the cluster with -addrs or OPS_ADDRS")
	}
	if s.admin, err = admin.New(opts); err != nil {
		return err
	}
	defer s.admin.Close()
	return do(ctx, args)
}

// parse parses the flags in `words`, and returns the remaining words, which are the arguments. Flags may come before
// or after the arguments.
func (s *session) parse(c command, words []string) (args []string, err error) {
	for err = s.flags.Parse(words); err == nil && s.flags.NArg() > 0; err = s.flags.Parse(s.flags.Args()[1:]) {
		args = append(args, s.flags.Arg(0))
	}
	switch want := len(strings.Fields(c.args)); {
	case errors.Is(err, flag.ErrHelp):
		return nil, exitCode(exitOK)
	case err != nil:
		return nil, exitCode(exitUsage)
	case len(args) < want || len(args) > want && !strings.HasSuffix(c.args, "..."):
		return nil, s.usage(s.flags.Name())
	}
	return args, nil
}

func (s *session) usage(text string) error {
	fmt.Fprintln(s.stderr, "usage:", text)
	return exitCode(exitUsage)
}

// connectionFlags declares the connection flags, which every command has. It returns a function that builds the
// options from the values of these flags.
func (s *session) connectionFlags() func() (admin.Options, error) {
	var o admin.Options
	addrs := s.flags.String("addrs", os.Getenv("OPS_ADDRS"), "nodes of the cluster, as `host:port,...`")
	s.flags.StringVar(&o.Username, "user", os.Getenv("OPS_USER"), "ACL user")
	useTLS := s.flags.Bool("tls", false, "use TLS; -server-name, -ca, -cert and -key imply it")
	name := s.flags.String("server-name", "", "the name in the certificates of the nodes (default their hosts)")
	ca := s.flags.String("ca", os.Getenv("OPS_CA"), "`file` with the certificate authority")
	cert := s.flags.String("cert", os.Getenv("OPS_CERT"), "`file` with the client certificate")
	key := s.flags.String("key", os.Getenv("OPS_KEY"), "`file` with the key of the client certificate")
	s.flags.DurationVar(&o.Timeout, "timeout", 5*time.Second, "how long a node may take to answer")
	s.flags.DurationVar(&o.Patience, "patience", time.Minute, "how long a step keeps trying without progress")
	translations := s.pairs("translate", "dial another address: `announced=dialled`")
	hosts, zones := s.pairs("host", "the machine of a node: `addr=name`"), s.pairs("zone", "the zone of a node: `addr=name`")
	o.Translate = func(addr string) string { return cmp.Or(translations[addr], addr) }
	o.Locate = func(addr string) (string, string) { return hosts[addr], zones[addr] }
	return func() (_ admin.Options, err error) {
		o.Addrs, o.Password = strings.Fields(strings.ReplaceAll(*addrs, ",", " ")), os.Getenv("OPS_PASSWORD")
		if *useTLS || cmp.Or(*name, *ca, *cert, *key) != "" {
			o.TLSConfig, err = loadTLS(*name, *ca, *cert, *key)
		}
		return o, err
	}
}

// pairs declares a flag of the form name=value that may be repeated.
func (s *session) pairs(name, usage string) map[string]string {
	values := map[string]string{}
	s.flags.Func(name, usage+"; may be repeated", func(text string) error {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("the = is missing")
		}
		values[name] = value
		return nil
	})
	return values
}

func loadTLS(serverName, ca, cert, key string) (*tls.Config, error) {
	if (cert == "") != (key == "") {
		return nil, errors.New("a client certificate needs both -cert and -key, or OPS_CERT and OPS_KEY")
	}
	config := &tls.Config{ServerName: serverName}
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, cmp.Or(err, fmt.Errorf("%s has no certificate", ca))
		}
	}
	if cert == "" {
		return config, nil
	}
	pair, err := tls.LoadX509KeyPair(cert, key)
	config.Certificates = []tls.Certificate{pair}
	return config, err
}
