// Package secrets decides which addresses and parts of URLs may be quoted in an error or a printed value,
// and what an error may say about a login.
package secrets

import "regexp"

var (
	setting = regexp.MustCompile(`(?i)(pass|password|passwd|pwd)\s*(=|%3d)`)
	// An address has a number as its port, or is a single word, or a bare IPv6 address.
	address = regexp.MustCompile(`^\s*((\[[^]@/]*]|[^:@/]*):\s*-?\d*|\[[^]@/]*]?|[^:@/=\s]*|[[:xdigit:]]{0,4}(:[[:xdigit:]]{0,4}){2,}[.\d]*)\s*$`)
)

// NamedIn reports whether text has a setting such as "Password=x", as the connection strings of other clients do.
func NamedIn(text string) bool { return setting.MatchString(text) }

// MayBeIn reports whether a text that should be host:port may hold a password, as a URL or user:password does.
func MayBeIn(addr string) bool { return NamedIn(addr) || !address.MatchString(addr) }
