package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/internal/opsconn"
)

// A session is one run of a command.
type session struct {
	flags          *flag.FlagSet
	connection     *connection
	admin          *admin.Admin
	stdout, stderr io.Writer
	json           bool

	given    map[string][]string // the values of each flag on the command line
	warnings []func()            // print what is known only at the end of the command
}

// declare declares the flags that every command has.
func (s *session) declare(name string) {
	s.flags = flag.NewFlagSet(name, flag.ContinueOnError)
	s.flags.SetOutput(io.Discard)
	s.given = map[string][]string{}
	s.flags.BoolVar(&s.json, "json", false, "print JSON, one value on each line")
	s.connection = newConnection(s.flags)
}

func (s *session) run(ctx context.Context, c command, words []string) error {
	s.declare(strings.TrimSpace("ops " + c.name + " " + c.args))
	do := c.prepare(s)
	args, err := s.parse(c, words)
	if err != nil {
		return err
	}
	if args, err = s.takeAddresses(c, args); err != nil {
		return s.usage(err.Error())
	}
	if len(args) < c.fewestArgs() {
		return s.usage(s.flags.Name())
	}
	if len(args) > c.fewestArgs() && !strings.Contains(c.args, "...") {
		return s.usage(s.flags.Name() + "\nThere are too many arguments. Name the cluster once, with -addrs.")
	}
	// Messages repeat a path, and a URL may have a password.
	if c.takesPaths() && slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "://") }) {
		return s.usage(s.flags.Name() + "\nThe argument must be a path on this machine, not a URL.")
	}
	if len(s.connection.Addrs) == 0 && !c.standsAlone() {
		return s.usage("name a node of the cluster with -addrs, -h and -p, -u, or OPS_ADDRS")
	}
	if err := s.checkInputs(c, args); err != nil {
		return usageError{err}
	}
	opts, err := s.connection.options(ctx)
	if err != nil {
		return err
	}
	opts.Translate = s.translator("-translate", s.connection.translations)
	if s.admin, err = admin.New(opts); err != nil {
		return err
	}
	defer s.admin.Close()
	s.warnOfUnusedPlaces(ctx, c, args)
	err = do(ctx, args)
	for _, warn := range s.warnings {
		warn()
	}
	return err
}

// parse parses the flags in `words`, and returns the remaining words, which are the arguments. Flags may come before
// or after the arguments, up to the word "--".
func (s *session) parse(c command, words []string) (args []string, err error) {
	if slices.Equal(words, []string{"-h"}) { // with other words, it may be a host that an empty variable has lost
		words = []string{"-help"}
	}
	for len(words) > 0 {
		name, value, hasValue := strings.Cut(strings.TrimLeft(words[0], "-"), "=")
		known, length := s.flags.Lookup(name), 1
		switch {
		case words[0] == "--":
			return append(args, words[1:]...), nil
		case !strings.HasPrefix(words[0], "-") || words[0] == "-" || (known == nil && c.name == "call" && len(args) > 0):
			args, words = append(args, words[0]), words[1:]
			continue
		case known != nil && !hasValue && !isSwitch(known):
			length = min(2, len(words))
		}
		if err := s.flags.Parse(words[:length]); err != nil {
			return nil, s.refuseFlag(c, name, known != nil, err)
		}
		if length == 2 {
			value = words[1]
		} else if !hasValue {
			value = "true"
		}
		s.given[mainName(known)], words = append(s.given[mainName(known)], value), words[length:]
	}
	return args, nil
}

func isSwitch(f *flag.Flag) bool {
	value, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && value.IsBoolFlag()
}

// cliFlags says what ops has instead of a flag of redis-cli or valkey-cli.
var cliFlags = map[string]string{
	"n":                      "name the database in the URL: -u redis://host:port/NUMBER",
	"cluster-slots":          reshardAdvice,
	"cluster-to":             reshardAdvice,
	"cluster-from":           reshardAdvice + ", or ops import URL",
	"cluster-slave":          replicaAdvice,
	"cluster-replica":        replicaAdvice,
	"cluster-master-id":      replicaAdvice,
	"cluster-primaries-id":   replicaAdvice,
	"cluster-weight":         "use ops rebalance -weight NODE=NUMBER, once for each node",
	"cluster-threshold":      "use ops rebalance -tolerance FRACTION, such as 0.02 for 2 %",
	"cluster-simulate":       "leave out -yes, and ops only prints its plan",
	"cluster-pipeline":       "use -max-stall DURATION, which decides the size of a batch",
	"cluster-timeout":        "use -timeout and -patience, with a unit such as 5s",
	"cluster-copy":           "ops import always leaves the source as it is",
	"cluster-replace":        "use -replace with ops import, and -set-aside-conflicts when slots move",
	"cluster-from-user":      "use -source-user",
	"cluster-from-pass":      "set OPS_SOURCE_PASSWORD",
	"cluster-only-primaries": "use -masters",

	"cluster-use-empty-masters":            "ops rebalance always gives slots to empty masters",
	"cluster-use-empty-primaries":          "ops rebalance always gives slots to empty masters",
	"cluster-search-multiple-owners":       "ops health and ops fix always look for keys at the wrong master",
	"cluster-fix-with-unreachable-masters": "use ops fix -give-up SLOTS, which loses their keys",
}

const (
	reshardAdvice = "use ops reshard -count N [-from MASTERS] MASTER"
	replicaAdvice = "use ops add -replica-of MASTER ADDR"
)

// refuseFlag prints the help, or what is wrong with a flag.
func (s *session) refuseFlag(c command, name string, known bool, err error) error {
	if errors.Is(err, flag.ErrHelp) {
		printCommandHelp(s.stdout, c, s.flags)
		return exitCode(exitOK)
	}
	var names []string
	s.flags.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	text := err.Error()
	if advice, ok := cliFlags[name]; ok && !known {
		text += "; " + advice
	} else if similar := closest(strings.TrimPrefix(name, "cluster-"), names); !known && similar != "" {
		text += "; did you mean -" + similar + "?"
	}
	return s.usage(fmt.Sprintf("%s\n\"ops %s -help\" lists the flags, and \"ops help connect\" those for connecting.", text, c.name))
}

func (s *session) usage(text string) error {
	fmt.Fprintln(s.stderr, "usage:", hideCredentials(text))
	return exitCode(exitUsage)
}

// credentialsInURL matches the user and the password of a URL, which may stand in any argument by mistake.
var credentialsInURL = regexp.MustCompile(`://.*@`)

func hideCredentials(text string) string { return credentialsInURL.ReplaceAllString(text, "://...@") }

// takeAddresses decides at which nodes the command begins. It returns the arguments without the address of the
// cluster, and with the names of nodes in the form that package admin takes.
func (s *session) takeAddresses(c command, args []string) (_ []string, err error) {
	conn := s.connection
	if err := conn.addFlags(); err != nil {
		return nil, err
	}
	if i := c.addressIndex(args); i >= 0 && len(conn.Addrs) == 0 {
		if err := conn.Add(args[i]); err != nil {
			return nil, err
		}
		args = slices.Delete(args, i, i+1)
	}
	// An empty flag must not lead to another cluster.
	if len(conn.Addrs) == 0 && !conn.given("addrs") && !conn.given("u") && c.connects() {
		if err := conn.Add(os.Getenv("OPS_ADDRS")); err != nil {
			return nil, fmt.Errorf("OPS_ADDRS: %w", err)
		}
	}
	for _, finish := range conn.finishers {
		if err := finish(); err != nil {
			return nil, err
		}
	}
	if !slices.ContainsFunc([]string{"ADDR", "NODE", "REPLICA", "MASTER"}, func(word string) bool { return strings.Contains(c.args, word) }) {
		return args, nil
	}
	for i := range args {
		if args[i], err = conn.Node(args[i]); err != nil {
			return nil, err
		}
	}
	// A member of the cluster is as good a start as any. But "remove A B" might mean to remove only B, as in redis-cli.
	if last := len(args) - 1; len(conn.Addrs) == 0 && last >= 0 && !strings.Contains(c.args, "ADDR") && opsconn.IsAddress(args[last]) && (c.name != "remove" || last == 0) {
		conn.Addrs = []string{args[last]}
	} else if c.name == "failover" && last == 0 && opsconn.IsAddress(args[0]) && len(conn.translations) == 0 && (conn.given("force") || conn.given("takeover")) {
		conn.Addrs = append(conn.Addrs, args[0]) // the only other seed may be the master that is gone
	}
	return args, nil
}
