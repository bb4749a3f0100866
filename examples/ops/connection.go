package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
)

// A connection holds the flags that say how to reach the cluster.
type connection struct {
	admin.Options
	flags *flag.FlagSet
	tls   tlsFlags

	addrs, host, port, url     string
	urlUser, urlPassword       string
	db                         *int     // nil unless a URL names a database
	parameters                 []string // the names of the parameters in the URLs
	translations, hosts, zones map[string]string

	// finishers run after the flags are parsed, and before the first connection. They read flags that name nodes,
	// because the URL of a node also says how to connect.
	finishers []func() error

	resolved sync.Map // the IP addresses of each host name
}

// newConnection declares the flags. The short ones are those of redis-cli.
func newConnection(flags *flag.FlagSet) *connection {
	c := &connection{flags: flags, Options: admin.Options{Timeout: 5 * time.Second, Patience: time.Minute}}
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
	c.tls.declare(flags, "", "OPS_")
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
		c.Addrs = append(c.Addrs, net.JoinHostPort(cmp.Or(strings.Trim(c.host, "[]"), loopback), cmp.Or(c.port, defaultPort)))
		if _, _, err := net.SplitHostPort(c.host); err == nil && c.port != "" {
			return errors.New("-h has a port already: leave out -p")
		} else if err == nil {
			c.Addrs = []string{c.host}
		}
	}
	return cmp.Or(c.add(c.addrs), c.add(c.url))
}

const defaultPort = "6379"

var (
	nextURL = regexp.MustCompile(`,\s*(\w+://)`)

	// listedAddress matches the second field of CLUSTER NODES: an address, the bus port, and perhaps a host name and
	// settings.
	listedAddress = regexp.MustCompile(`^\[?([^\s,@\[\]]*)\]?:(\d+)@\d+(?:,[^,:]*)*(?:,|$)`)
)

// add adds the nodes in a list of addresses and URLs.
func (c *connection) add(list string) error {
	for _, word := range strings.Fields(nextURL.ReplaceAllString(list, " $1")) {
		if strings.Contains(word, "://") {
			addrs, err := c.parseURL(word)
			c.Addrs = append(c.Addrs, addrs...)
			if err != nil {
				return err
			}
			continue
		}
		for word != "" {
			var addr string
			if match := listedAddress.FindStringSubmatch(word); match != nil {
				addr, word = net.JoinHostPort(match[1], match[2]), word[len(match[0]):]
			} else if addr, word, _ = strings.Cut(word, ","); addr == "" {
				continue
			} else if _, err := strconv.Atoi(addr); err != nil && !strings.Contains(addr, ":") {
				addr += ":" + defaultPort
			}
			c.Addrs = append(c.Addrs, addr)
		}
	}
	return nil
}

// parseURL returns the addresses in a URL, and remembers its other parts, which apply to all nodes.
func (c *connection) parseURL(text string) ([]string, error) {
	o, err := parseURL(text)
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	namesDB, parameters := urlParts(text)
	switch {
	case err != nil:
		return nil, err
	case strings.HasPrefix(o.Addrs[0], "/"):
		return nil, errors.New("a Unix socket can only be the source of ops import: the nodes of a cluster need host:port")
	case o.MasterName != "":
		return nil, errors.New("a URL with master_name leads to Sentinels, which can only be the source of ops import")
	case differ(o.Username, c.urlUser) || differ(o.Password, c.urlPassword):
		return nil, errors.New("the URLs have different credentials, but ops logs in to all nodes with the same")
	case namesDB && c.db != nil && *c.db != o.DB:
		return nil, fmt.Errorf("the URLs name both database %d and database %d", *c.db, o.DB)
	case namesDB:
		c.db = &o.DB
	}
	c.urlUser, c.urlPassword = cmp.Or(o.Username, c.urlUser), cmp.Or(o.Password, c.urlPassword)
	c.parameters = append(c.parameters, parameters...)
	c.tls.adopt(o.TLSConfig)
	return o.Addrs, nil
}

// parseURL is slotmesh.ParseURL, but refuses a URL that names several databases, of which that takes one.
func parseURL(text string) (slotmesh.Options, error) {
	o, err := slotmesh.ParseURL(text)
	if err != nil {
		return o, err
	}
	base, query, _ := strings.Cut(strings.TrimSpace(text), "?")
	values, _ := url.ParseQuery(query)
	named := values["db"]
	if parts := strings.SplitN(base, "/", 4); len(parts) == 4 && !strings.HasPrefix(o.Addrs[0], "/") {
		named = append(named, strings.Trim(parts[3], "/"))
	}
	for _, name := range named {
		if db, err := strconv.Atoi(name); err == nil && db != o.DB {
			return o, fmt.Errorf("the URL names both database %d and database %d", db, o.DB)
		}
	}
	return o, nil
}

// urlParts tells what the options of a valid URL do not show: whether it names a database, and which parameters it has.
func urlParts(text string) (namesDB bool, parameters []string) {
	_, rest, _ := strings.Cut(strings.TrimSpace(text), "://")
	rest, query, _ := strings.Cut(rest, "?")
	_, path, _ := strings.Cut(rest, "/")
	values, _ := url.ParseQuery(query)
	return strings.Trim(path, "/") != "" || values.Has("db"), slices.Sorted(maps.Keys(values))
}

// database returns the database that the URLs name, or 0.
func (c *connection) database() int { return *cmp.Or(c.db, new(int)) }

// node returns the name of a node as package admin takes it: an ID, or host:port.
func (c *connection) node(name string) (string, error) {
	if strings.Contains(name, "://") {
		addrs, err := c.parseURL(name)
		if err != nil || len(addrs) != 1 {
			return "", cmp.Or(err, errors.New("the URL of a node must have one host"))
		}
		return addrs[0], nil
	}
	if match := listedAddress.FindStringSubmatch(name); match != nil && match[0] == name {
		return net.JoinHostPort(match[1], match[2]), nil
	}
	if strings.Contains(name, "@") { // it may have a password, so no message may repeat it
		return "", errors.New("a node with credentials needs a URL: redis://user:password@host:port")
	}
	return name, nil
}

// isAddress reports whether an argument is a URL or has the form host:port.
func isAddress(arg string) bool {
	_, port, _ := net.SplitHostPort(arg)
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil || strings.Contains(arg, "://") || listedAddress.MatchString(arg)
}

func (c *connection) options(ctx context.Context) (o admin.Options, err error) {
	o = c.Options
	if !c.given("user") {
		o.Username = cmp.Or(c.urlUser, os.Getenv("OPS_USER"))
	}
	o.Password = cmp.Or(o.Password, c.urlPassword, os.Getenv("OPS_PASSWORD"), os.Getenv("REDISCLI_AUTH"), os.Getenv("VALKEYCLI_AUTH"))
	o.Locate = func(addr string) (string, string) {
		return c.placeOf(ctx, c.hosts, addr), c.placeOf(ctx, c.zones, addr)
	}
	if c.tls.wanted() {
		o.TLSConfig, err = c.tls.load()
	}
	return o, err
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
