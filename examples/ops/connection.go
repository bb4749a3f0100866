package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/internal/opsconn"
	"github.com/slotmesh/slotmesh/internal/shared/shell"
)

// A connection holds the flags that say how to reach the cluster.
type connection struct {
	opsconn.Cluster
	flags *flag.FlagSet

	addrs, host, port, url     string
	Username, Password         string
	Timeout, Patience          time.Duration
	translations, hosts, zones map[string]string

	// finishers run after the flags are parsed, and before the first connection. They read flags that name nodes,
	// because the URL of a node also says how to connect.
	finishers []func() error

	resolved sync.Map // the IP addresses of each host name
}

// newConnection declares the flags. The short ones are those of redis-cli.
func newConnection(flags *flag.FlagSet) *connection {
	c := &connection{flags: flags, Timeout: 5 * time.Second, Patience: time.Minute}
	// Values that can have a password are parsed later, because package flag repeats an invalid value in its error.
	flags.StringVar(&c.addrs, "addrs", "", "nodes of the cluster, as `host:port,...` or URLs (default $OPS_ADDRS)")
	flags.StringVar(&c.url, "u", "", "`URL` of a node, such as rediss://user:password@host:port")
	flags.Func("h", "`host` of a node; alone, -h shows this help", func(text string) error {
		c.host = text
		if text == "" || text[0] == '-' {
			return errors.New("the host is missing")
		}
		return nil
	})
	flags.Func("p", "`port` of a node", func(text string) error {
		if n, err := strconv.ParseUint(text, 10, 16); err != nil || n == 0 {
			return errors.New("want a number from 1 to 65535")
		}
		c.port = text
		return nil
	})
	flags.StringVar(&c.Username, "user", "", "ACL user (default $OPS_USER)")
	flags.StringVar(&c.Password, "a", "", "`password`; other users of the machine can see it, so prefer $OPS_PASSWORD or $REDISCLI_AUTH")
	declareTLS(flags, &c.TLS, "", "OPS_")
	for name, same := range map[string]string{"pass": "a", "cacert": "ca", "sni": "server-name"} {
		alias(flags, name, same)
	}
	flags.Bool("c", false, "no effect, accepted as in redis-cli")
	flags.Bool("no-auth-warning", false, "no effect, accepted as in redis-cli")
	flags.Var((*duration)(&c.Timeout), "timeout", "how long a node may take to answer, as a `duration`")
	flags.Var((*duration)(&c.Patience), "patience", "how long a step keeps trying without progress, as a `duration`")
	c.translations = pairs(flags, "translate", "dial another address: `announced=dialled`")
	c.hosts, c.zones = pairs(flags, "host", "the machine of a node: `addr=name`"), pairs(flags, "zone", "the zone of a node: `addr=name`")
	return c
}

// given reports whether the command line has a flag, even with an empty value.
func (c *connection) given(name string) (found bool) {
	c.flags.Visit(func(f *flag.Flag) { found = found || f.Name == name })
	return found
}

// addFlags adds the nodes that the flags name.
func (c *connection) addFlags() error {
	if c.host != "" || c.port != "" {
		c.Addrs = append(c.Addrs, net.JoinHostPort(cmp.Or(strings.Trim(c.host, "[]"), loopback), cmp.Or(c.port, opsconn.DefaultPort)))
		if _, _, err := net.SplitHostPort(c.host); err == nil && c.port != "" {
			return errors.New("-h has a port already: leave out -p")
		} else if err == nil {
			c.Addrs = []string{c.host}
		}
	}
	return cmp.Or(c.Add(c.addrs), c.Add(c.url))
}

// declareTLS declares the flags for TLS with one cluster or server.
func declareTLS(flags *flag.FlagSet, t *opsconn.TLS, prefix, envPrefix string) {
	*t = opsconn.TLSFromEnv(prefix, envPrefix)
	flags.BoolVar(&t.On, prefix+"tls", false, "use TLS; the flags for certificates imply it")
	flags.BoolVar(&t.Insecure, prefix+"insecure", false, "accept any certificate")
	flags.StringVar(&t.ServerName, prefix+"server-name", "", "the `name` in the certificates of the nodes (default their hosts)")
	flags.StringVar(&t.CA, prefix+"ca", t.CA, "`file` with the certificate authority")
	flags.StringVar(&t.Cert, prefix+"cert", t.Cert, "`file` with the client certificate")
	flags.StringVar(&t.Key, prefix+"key", t.Key, "`file` with the key of the client certificate")
}

func (c *connection) options(ctx context.Context) (admin.Options, error) {
	o, err := c.Options()
	if c.given("user") {
		o.Username = c.Username
	}
	o.Password, o.Timeout, o.Patience = cmp.Or(c.Password, o.Password), c.Timeout, c.Patience
	o.Locate = func(addr string) (string, string) {
		return c.placeOf(ctx, c.hosts, addr), c.placeOf(ctx, c.zones, addr)
	}
	return o, err
}

// withLogin adds the user and the settings for TLS to a line of admin.Finding.Commands. It never adds the password. Both ops
// and redis-cli know these flags.
func (c *connection) withLogin(line string) string {
	var words []string
	for _, f := range [][2]string{
		{"user", cmp.Or(c.Username, c.URLUser, os.Getenv("OPS_USER"))},
		{"cacert", c.TLS.CA}, {"cert", c.TLS.Cert}, {"key", c.TLS.Key}, {"sni", c.TLS.ServerName},
	} {
		if f[1] != "" {
			words = append(words, "--"+f[0], shell.Word(f[1]))
		}
	}
	if c.TLS.Wanted() {
		words = append(words, "--tls")
	}
	if c.TLS.Insecure {
		words = append(words, "--insecure")
	}
	for _, addr := range slices.Sorted(maps.Keys(c.translations)) {
		if strings.HasPrefix(line, "ops ") {
			words = append(words, "-translate", shell.Word(addr+"="+c.translations[addr]))
		}
	}
	program, flags, _ := strings.Cut(line, " -")
	return strings.Join(slices.Concat([]string{program}, words, []string{"-" + flags}), " ")
}

func (c *connection) placeOf(ctx context.Context, places map[string]string, addr string) string {
	if place, ok := places[addr]; ok {
		return place
	}
	for key, place := range places {
		if c.sameAddress(ctx, key, addr) {
			return place
		}
	}
	return ""
}

// sameAddress reports whether two addresses have the same port, and hosts with a common IP address.
func (c *connection) sameAddress(ctx context.Context, a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	return a == b || (portA == portB && slices.ContainsFunc(c.resolve(ctx, hostA), func(ip string) bool {
		return slices.Contains(c.resolve(ctx, hostB), ip)
	}))
}

func (c *connection) resolve(ctx context.Context, host string) []string {
	ips, ok := c.resolved.Load(host)
	if !ok {
		ips, _ = net.DefaultResolver.LookupHost(ctx, host) // an unknown name matches only itself
		c.resolved.Store(host, ips)
	}
	return ips.([]string)
}
