package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/opsconn"
)

// No part of a command line is dropped in silence. A part that a command cannot use is refused if it says which data or
// nodes are meant. Any other part gets a warning, because scripts pass the same flags and URL to all commands.

func (s *session) warn(format string, args ...any) {
	fmt.Fprintf(s.stderr, "warning: "+format+"\n", args...)
}

// unused warns of those of the flags that the command line has.
func (s *session) unused(why string, names ...string) {
	for _, name := range names {
		if s.given[name] != nil {
			s.warn("-%s has no effect %s", name, why)
		}
	}
}

// selectors are the flags that say which data or nodes are meant.
var selectors = []string{"addrs", "u", "h", "p", "match", "from", "give-up", "slots", "replica-of"}

// checkInputs refuses or reports the flags and the parts of URLs that the command will not use.
func (s *session) checkInputs(c command, args []string) error {
	conn, here := s.connection, "on ops "+c.name
	for _, name := range slices.Sorted(maps.Keys(s.given)) {
		switch differ := len(slices.Compact(slices.Clone(s.given[name]))) > 1; {
		case !differ || strings.HasSuffix(s.flags.Lookup(name).Usage, repeatable):
		case slices.Contains(selectors, name):
			return fmt.Errorf("-%s has several values: give it once", name)
		default:
			s.warn("-%s has several values, and all but the last have no effect", name)
		}
	}
	for _, name := range []string{"from", "replica-of"} { // an empty variable must not change what the command does
		if slices.ContainsFunc(s.given[name], func(list string) bool { return strings.Trim(list, ", \t\n") == "" }) {
			return fmt.Errorf("-%s is empty: name a master, or leave the flag out", name)
		}
	}
	if !c.connects() {
		var bare session
		bare.declare("")
		bare.flags.VisitAll(func(f *flag.Flag) {
			if f.Name != "json" {
				s.unused(here+", which connects to no server", f.Name)
			}
		})
		return nil
	}
	if err := s.checkDatabase(c); err != nil {
		return err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(conn.Parameters))) {
		if strings.HasSuffix(name, "_timeout") {
			s.warn("the parameter %s of the URL has no effect: use -timeout", name)
		} else if !slices.Contains([]string{"addr", "db", "skip_verify", "tls_verify_node_host"}, name) {
			s.warn("the parameter %s of the URL has no effect", name)
		}
	}
	if conn.given("user") && conn.URLUser != "" && conn.URLUser != conn.Username {
		s.warn("the user in the URL has no effect beside -user")
	}
	if conn.Password != "" && conn.URLPassword != "" && conn.URLPassword != conn.Password {
		s.warn("the password in the URL has no effect beside -a")
	}
	s.warnOfUnusedTLS(&conn.TLS)
	if !c.locates() {
		s.unused(here, "host", "zone")
	}
	if (s.flags.Lookup("yes") == nil && c.name != "serve") || c.name == "call" {
		s.unused(here+", which repeats no step", "patience")
	}
	if c.name == "create" && slices.ContainsFunc(conn.Addrs, func(addr string) bool { return !slices.Contains(args, addr) }) {
		s.unused("on the choice of nodes: ops create joins only its arguments", "addrs", "u", "h", "p")
	}
	return nil
}

// checkDatabase refuses a database in the URL if the command would work on another one instead.
func (s *session) checkDatabase(c command) error {
	switch db := s.connection.Database(); {
	case db == 0 || c.name == "call" || c.name == "import":
	case c.name == "restore":
		return fmt.Errorf("the URL names database %d, but ops restore writes each key to the database that it comes from: leave out /%[1]d", db)
	default:
		s.warn("database %d of the URL has no effect: ops %s applies to all databases", db, c.name)
	}
	return nil
}

func (s *session) warnOfUnusedTLS(f *opsconn.TLS) {
	if f.Insecure {
		s.unused("while any certificate is accepted", f.FlagPrefix+"ca")
	}
	if values := s.given[f.FlagPrefix+"tls"]; values != nil && f.Wanted() {
		if on, _ := strconv.ParseBool(values[len(values)-1]); !on {
			s.warn("-%stls=false has no effect beside rediss or the settings for certificates", f.FlagPrefix)
		}
	}
}

// translator returns the function for a flag such as -translate. The end of the command reports the addresses that no
// node has announced.
func (s *session) translator(name string, dialled map[string]string) func(addr string) string {
	var announced sync.Map
	var consulted atomic.Bool // a command that has met no cluster cannot tell
	s.warnings = append(s.warnings, func() {
		for _, addr := range slices.Sorted(maps.Keys(dialled)) {
			if _, ok := announced.Load(addr); !ok && consulted.Load() {
				s.warn("%s %s had no effect: no node was announced with this address", name, hideCredentials(addr))
			}
		}
	})
	return func(addr string) string {
		announced.Store(addr, true)
		consulted.Store(true)
		return cmp.Or(dialled[addr], addr)
	}
}

// warnOfUnusedPlaces reports each -host and -zone that names no node, because a plan would silently ignore it.
func (s *session) warnOfUnusedPlaces(ctx context.Context, c command, args []string) {
	if len(s.connection.hosts)+len(s.connection.zones) == 0 || !c.locates() {
		return
	}
	addrs := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !opsconn.IsAddress(arg) })
	if !c.standsAlone() {
		h, err := s.admin.Health(ctx)
		if err != nil {
			return // the command itself reports this
		}
		for _, n := range h.Nodes {
			addrs = append(addrs, n.Addr)
		}
	}
	for name, places := range map[string]map[string]string{"-host": s.connection.hosts, "-zone": s.connection.zones} {
		for key := range places {
			if !slices.ContainsFunc(addrs, func(addr string) bool { return s.connection.sameAddress(ctx, key, addr) }) {
				s.warn("%s %s has no effect: no node has this address", name, hideCredentials(key))
			}
		}
	}
}
