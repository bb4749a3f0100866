// Package opsconn reads the addresses, the login and the certificates of a cluster, in the forms in which operators give
// them. The programs ops and slotmesh-exporter share it, so the variables of one also work for the other.
package opsconn

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
)

// A Cluster collects what addresses and URLs say about one cluster.
type Cluster struct {
	Addrs []string
	TLS   TLS

	URLUser, URLPassword string
	DB                   *int     // nil unless a URL names a database
	Parameters           []string // the names of the parameters in the URLs
}

// Options returns the addresses, the login and the TLS settings. The login of a URL comes before that of the environment.
func (c *Cluster) Options() (o admin.Options, err error) {
	o.Addrs = c.Addrs
	o.Username = cmp.Or(c.URLUser, os.Getenv("OPS_USER"))
	o.Password = cmp.Or(c.URLPassword, os.Getenv("OPS_PASSWORD"), os.Getenv("REDISCLI_AUTH"), os.Getenv("VALKEYCLI_AUTH"))
	if c.TLS.Wanted() {
		o.TLSConfig, err = c.TLS.Load()
	}
	return o, err
}

// DefaultPort is the port of an address that has none.
const DefaultPort = "6379"

var (
	nextURL = regexp.MustCompile(`,\s*(\w+://)`)

	// listedAddress matches the second field of CLUSTER NODES: an address, the bus port, and perhaps a host name and
	// settings.
	listedAddress = regexp.MustCompile(`^\[?([^\s,@\[\]]*)\]?:(\d+)@\d+(?:,[^,:]*)*(?:,|$)`)
)

// Add adds the nodes in a list of addresses and URLs.
func (c *Cluster) Add(list string) error {
	for word := range strings.FieldsSeq(nextURL.ReplaceAllString(list, " $1")) {
		if strings.Contains(word, "://") {
			addrs, err := c.adoptURL(word)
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
				addr += ":" + DefaultPort
			}
			c.Addrs = append(c.Addrs, addr)
		}
	}
	return nil
}

// adoptURL returns the addresses in a URL, and remembers its other parts, which apply to all nodes.
func (c *Cluster) adoptURL(text string) ([]string, error) {
	o, err := ParseURL(text)
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	namesDB, parameters := URLParts(text)
	switch {
	case err != nil:
		return nil, err
	case strings.HasPrefix(o.Addrs[0], "/"):
		return nil, errors.New("a Unix socket can only be the source of ops import: the nodes of a cluster need host:port")
	case o.MasterName != "":
		return nil, errors.New("a URL with master_name leads to Sentinels, which can only be the source of ops import")
	case differ(o.Username, c.URLUser) || differ(o.Password, c.URLPassword):
		return nil, errors.New("the URLs have different credentials, but all nodes get the same login")
	case namesDB && c.DB != nil && *c.DB != o.DB:
		return nil, fmt.Errorf("the URLs name both database %d and database %d", *c.DB, o.DB)
	case namesDB:
		c.DB = &o.DB
	}
	c.URLUser, c.URLPassword = cmp.Or(o.Username, c.URLUser), cmp.Or(o.Password, c.URLPassword)
	c.Parameters = append(c.Parameters, parameters...)
	c.TLS.Adopt(o.TLSConfig)
	return o.Addrs, nil
}

// ParseURL is slotmesh.ParseURL, but refuses a URL that names several databases, of which that takes one.
func ParseURL(text string) (slotmesh.Options, error) {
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

// URLParts tells what the options of a valid URL do not show: whether it names a database, and which parameters it has.
func URLParts(text string) (namesDB bool, parameters []string) {
	_, rest, _ := strings.Cut(strings.TrimSpace(text), "://")
	rest, query, _ := strings.Cut(rest, "?")
	_, path, _ := strings.Cut(rest, "/")
	values, _ := url.ParseQuery(query)
	return strings.Trim(path, "/") != "" || values.Has("db"), slices.Sorted(maps.Keys(values))
}

// Database returns the database that the URLs name, or 0.
func (c *Cluster) Database() int { return *cmp.Or(c.DB, new(int)) }

// Node returns the name of a node as package admin takes it: an ID, or host:port.
func (c *Cluster) Node(name string) (string, error) {
	if strings.Contains(name, "://") {
		addrs, err := c.adoptURL(name)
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

// IsAddress reports whether an argument is a URL or has the form host:port, perhaps with an IPv6 address that lacks its brackets.
func IsAddress(arg string) bool {
	host, port, _ := net.SplitHostPort(arg)
	if ip, last, ok := strings.CutLast(arg, ":"); ok && host == "" && net.ParseIP(ip) != nil {
		port = last
	}
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil || strings.Contains(arg, "://") || listedAddress.MatchString(arg)
}
