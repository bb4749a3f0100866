package target

import (
	"cmp"
	"errors"
	"os"
	"regexp"
	"strings"

	"github.com/slotmesh/slotmesh"
)

var (
	nextURL     = regexp.MustCompile(`[,\s]+((?i:rediss?|valkeys?|unix)://)`)
	withoutPort = regexp.MustCompile(`^[\w.-]*[a-zA-Z.][\w.-]*$`) // a number alone is a mistake, which the client explains
)

// Parse returns the options for a list of addresses and URLs, with commas between them. The default port is 6379.
// The first URL says how to connect to all nodes.
func Parse(list string) (opts slotmesh.Options, err error) {
	var addrs []string
	for part := range strings.SplitSeq(nextURL.ReplaceAllString(list, "\x00$1"), "\x00") {
		next, err := parsePart(part)
		switch {
		case err != nil:
			return opts, err
		case !strings.Contains(part, "://"):
		case opts.Addrs == nil:
			opts = next
		case !agrees(next, opts):
			return opts, errors.New("-addrs: the URLs differ in credentials, database or TLS: give these in the first URL")
		}
		addrs = append(addrs, next.Addrs...)
	}
	opts.Addrs = addrs
	opts.Password = cmp.Or(opts.Password, os.Getenv("REDISCLI_AUTH"), os.Getenv("VALKEYCLI_AUTH"))
	return opts, nil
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
