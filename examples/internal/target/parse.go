package target

import (
	"cmp"
	"errors"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh"
)

var (
	nextURL     = regexp.MustCompile(`[,\s]+((?i:rediss?|valkeys?|unix)://)`)
	withoutPort = regexp.MustCompile(`^[\w.-]*[a-zA-Z.][\w.-]*$`) // a number alone is a mistake, which the client explains
)

// Parse returns the servers in a list of addresses and URLs, with commas between them. The default port is 6379.
// The first URL says how to connect to all nodes.
func Parse(list string) (s Servers, err error) {
	var addrs []string
	for part := range strings.SplitSeq(nextURL.ReplaceAllString(list, "\x00$1"), "\x00") {
		next, err := parsePart(part)
		switch {
		case err != nil:
			return s, err
		case !strings.Contains(part, "://"):
		case s.Addrs == nil:
			s.Options = next
			s.poolTimeout, s.lifetimeJitter = duration(part, "pool_timeout"), duration(part, "conn_max_lifetime_jitter")
		case !agrees(next, s.Options):
			return s, errors.New("-addrs: the URLs differ in credentials, database or TLS: give these in the first URL")
		}
		addrs = append(addrs, next.Addrs...)
	}
	s.Addrs = addrs
	s.Password = cmp.Or(s.Password, os.Getenv("REDISCLI_AUTH"), os.Getenv("VALKEYCLI_AUTH"))
	return s, nil
}

// parsePart reads one URL, or a list of addresses.
func parsePart(part string) (opts slotmesh.Options, err error) {
	if strings.Contains(part, "://") {
		return slotmesh.ParseURL(part)
	}
	if strings.Contains(part, "@") && !strings.HasPrefix(part, "/") {
		return opts, errors.New("-addrs: credentials need a URL: redis://user:password@host:port")
	}
	for addr := range strings.FieldsSeq(strings.ReplaceAll(part, ",", " ")) {
		if withoutPort.MatchString(addr) {
			addr += ":6379"
		}
		opts.Addrs = append(opts.Addrs, addr)
	}
	return opts, nil
}

// agrees reports whether a later URL asks for no other login, database or TLS than the first.
func agrees(later, first slotmesh.Options) bool {
	return cmp.Or(later.Username, first.Username) == first.Username && cmp.Or(later.Password, first.Password) == first.Password &&
		cmp.Or(later.DB, first.DB) == first.DB && (later.TLSConfig == nil || first.TLSConfig != nil)
}

// duration returns a parameter of a URL that slotmesh.ParseURL has accepted, or 0 if it is missing.
func duration(rawURL, name string) time.Duration {
	_, query, _ := strings.Cut(strings.TrimSpace(rawURL), "?")
	params, _ := url.ParseQuery(query)
	values := params[name]
	if len(values) == 0 {
		return 0
	}
	last := values[len(values)-1]
	d, err := time.ParseDuration(last)
	if err != nil {
		d, _ = time.ParseDuration(last + "s") // a number without a unit counts seconds
	}
	return max(-1, d)
}
