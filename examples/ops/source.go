package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/opsconn"
)

// sourceFlags declares the flags for the source of an import. It returns a function that builds the options for the
// source's URL or address.
func (s *session) sourceFlags() func(url string) (slotmesh.Options, error) {
	c, flags := s.connection, s.flags
	var secure opsconn.TLS
	declareTLS(flags, &secure, "source-", "OPS_SOURCE_")
	user := flags.String("source-user", "", "ACL user of the source (default $OPS_SOURCE_USER); its password is in $OPS_SOURCE_PASSWORD")
	translations := pairs(flags, "source-translate", "dial another address of the source: `announced=dialled`")
	return func(url string) (slotmesh.Options, error) {
		if !strings.Contains(url, "://") && opsconn.IsAddress(url) {
			addr, _ := c.Node(url)
			url = "redis://" + cmp.Or(addr, url)
		}
		o, err := opsconn.ParseURL(url)
		if err != nil {
			return o, usageError{err}
		}
		_, parameters := opsconn.URLParts(url)
		for _, name := range parameters {
			if unusedAtSource.MatchString(name) {
				s.warn("the parameter %s of the source's URL has no effect", name)
			}
		}
		if *user != "" && o.Username != "" && *user != o.Username {
			s.warn("the user in the source's URL has no effect beside -source-user")
		}
		o.Username, o.Password = cmp.Or(*user, o.Username, os.Getenv("OPS_SOURCE_USER")), cmp.Or(o.Password, os.Getenv("OPS_SOURCE_PASSWORD"))
		if o.Username != "" && o.Password == "" && !o.AuthEmptyPassword {
			s.warn("the user of the source has no effect without a password: set OPS_SOURCE_PASSWORD, or auth_empty_password=true in its URL")
		}
		if len(translations) > 0 {
			o.Translate = s.translator("-source-translate", translations)
		}
		secure.Adopt(o.TLSConfig)
		if !secure.Wanted() {
			return o, nil
		}
		s.warnOfUnusedTLS(&secure)
		// Source and target often have the same authority, so the files of the target are the defaults.
		if secure.Cert == "" && secure.Key == "" {
			secure.Cert, secure.Key = c.TLS.Cert, c.TLS.Key
		}
		secure.ExtraCA = c.TLS.CA
		if o.TLSConfig, err = secure.Load(); err != nil {
			return o, fmt.Errorf("source: %w", err)
		}
		return o, nil
	}
}

// unusedAtSource matches the parameters that have no effect in the URL of a source. An import reads only from masters
// and with RESP2, and the client has no pool to configure.
var unusedAtSource = regexp.MustCompile(`^(read_only|read_from|route_.*|replica_only|hedge|zone|protocol|dialer_.*|.*pool.*|.*conn.*|.*_buffer_size|max_concurrent_dials|failing_timeout_seconds|context_timeout_enabled)$`)

var connectionFlag = regexp.MustCompile(` -(user|tls|ca|cert|server-name)\b`)

// forSource corrects the flags in the message of an import that cannot connect to its source.
func forSource(message string) string {
	if !strings.HasPrefix(message, "admin: import: source: ") {
		return message
	}
	words := strings.NewReplacer("OPS_PASSWORD", "OPS_SOURCE_PASSWORD", " -addrs", " the source's URL",
		"Options.DB", "the database in the source's URL", "needs Options.AllowStandalone, or standalone=true in its URL, and ", "")
	return connectionFlag.ReplaceAllString(words.Replace(message), " -source-$1")
}
