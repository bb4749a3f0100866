// Ops operates a Redis or Valkey cluster with package admin.
//
//	ops create -replicas 1 -yes host1:6379 host2:6379 ...
//	ops health -h host1 -p 6379
//	ops rebalance -addrs host1:6379 -by memory
//
// Without arguments it lists its commands. A command that changes something prints its plan, and runs it only with -yes.
// After an interruption, run the same command again.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/internal/opsconn"
)

// The exit codes.
const (
	exitOK       = 0
	exitFailed   = 1
	exitUsage    = 2
	exitWarning  = 3
	exitCritical = 4
	exitBusy     = 5
)

// An exitCode is an error that only sets the exit status. The program prints no message for it.
type exitCode int

func (c exitCode) Error() string { return "exit code " + strconv.Itoa(int(c)) }

// A usageError is a mistake in the command line.
type usageError struct{ error }

// A command is a subcommand of ops. The function `prepare` declares the flags of the subcommand. It returns the
// function that runs the subcommand.
type command struct {
	name, args, summary string
	prepare             func(*session) work
}

type work func(ctx context.Context, args []string) error

var commands = []command{
	{"health", "", "check all nodes", health},
	{"info", "", "list the masters with their keys, slots and replicas", info},
	{"metrics", "", "show the figures of all nodes", metrics},
	{"skew", "", "show uneven load, and its causes", skew},
	{"serve", "", "serve the live page", serve},
	{"call", "COMMAND...", "send one command to all nodes", call},
	{"create", "ADDR...", "make a cluster of empty nodes", create},
	{"add", "ADDR", "add an empty node", add},
	{"remove", "NODE...", "move the slots of nodes away, and remove the nodes", remove},
	{"failover", "REPLICA", "make a replica the master", failover},
	{"reshard", "[SLOTS...] MASTER", "move slots, such as 0-99,200, or -count of them to a master", reshard},
	{"rebalance", "", "even out the load of the masters", rebalance},
	{"fix", "", "repair open slots, missing owners and stray keys", fix},
	{"scale", "DIR", "add or remove shards, as local processes with files in DIR", scale},
	{"backup", "DIR", "save all shards", backup},
	{"verify", "PATH...", "check a backup, or RDB files", verify},
	{"prune", "PARENT", "delete old backups", prune},
	{"restore", "PATH...", "load a backup or RDB files into an empty cluster, or some -slots into a live one", restore},
	{"import", "URL", "copy the keys of redis://host:port; password in OPS_SOURCE_PASSWORD", importKeys},
}

// synonyms are the names that redis-cli --cluster has for commands.
var synonyms = []command{
	{"check", "", "check all nodes", health},
	{"add-node", "ADDR", "add an empty node", add},
	{"del-node", "NODE", "move the slots of a node away, and remove it", remove},
}

// meanings has the command for each of the synonyms.
var meanings = map[string]string{"check": "health", "add-node": "add", "del-node": "remove"}

// standsAlone reports whether the command needs no existing cluster.
func (c command) standsAlone() bool {
	return slices.Contains([]string{"create", "verify", "prune"}, c.name)
}

// connects reports whether the command talks to servers.
func (c command) connects() bool { return c.name != "verify" && c.name != "prune" }

// locates reports whether the command considers the hosts and zones of nodes.
func (c command) locates() bool {
	return slices.Contains([]string{"create", "add", "add-node", "scale", "health", "check", "serve"}, c.name)
}

// takesPaths reports whether the arguments of the command are files or directories.
func (c command) takesPaths() bool {
	return slices.Contains([]string{"DIR", "PATH...", "PARENT"}, c.args)
}

func (c command) fewestArgs() int { return len(strings.Fields(c.args)) - strings.Count(c.args, "[") }

// addressIndex returns the index of the argument that names the cluster, or -1. As in redis-cli, it is an additional
// first argument, but it follows the address of a node that is added. Remove and import take none: a wrong guess about
// the order of their addresses would destroy data.
func (c command) addressIndex(args []string) int {
	switch {
	case c.standsAlone() || c.name == "remove" || c.name == "import" || len(args) <= c.fewestArgs():
		return -1
	case c.args == "ADDR" && opsconn.IsAddress(args[1]):
		return 1
	}
	if _, err := os.Stat(args[0]); err == nil || !opsconn.IsAddress(args[0]) { // the name of a backup may end in a time, such as 03:00
		return -1
	}
	return 0
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func version() string {
	var module debug.Module
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main
	}
	return fmt.Sprintf("ops %s, %s", cmp.Or(module.Version, "(devel)"), runtime.Version())
}

// commandFirst moves the name of the command before the flags that precede it, as they do in redis-cli.
func commandFirst(words []string) []string {
	var s session
	s.declare("")
	s.flags.Bool("cluster", false, "")
	if s.flags.Parse(words) != nil || s.flags.NArg() == 0 {
		return words
	}
	i := len(words) - s.flags.NArg()
	before := slices.DeleteFunc(slices.Clone(words[:i]), func(word string) bool { return word == "--cluster" })
	return slices.Concat(words[i:i+1], before, words[i+1:])
}

// plainWord matches what a message may repeat. Anything else could have a password.
var plainWord = regexp.MustCompile(`^\w[\w-]*$`)

func (s *session) dispatch(ctx context.Context, words []string) error {
	var names []string
	name := ""
	if words = commandFirst(words); len(words) > 0 {
		name = words[0]
	}
	if slices.Equal(words, []string{"help", "connect"}) {
		printConnectHelp(s.stdout)
		return nil
	}
	if name == "help" && len(words) == 2 {
		name, words = words[1], []string{words[1], "-help"}
	}
	for _, c := range slices.Concat(commands, synonyms) {
		names = append(names, c.name)
		if c.name == name {
			return s.run(ctx, c, words[1:])
		}
	}
	switch similar := closest(name, names); {
	case name == "help" || name == "-help" || name == "--help" || (name == "-h" && len(words) == 1):
		printHelp(s.stdout)
		return nil
	case slices.Contains([]string{"version", "-version", "--version", "-v"}, name):
		_, err := fmt.Fprintln(s.stdout, version())
		return err
	case !plainWord.MatchString(name):
		printHelp(s.stderr)
		return exitCode(exitUsage)
	case similar != "":
		return s.usage(fmt.Sprintf("%q is not a command; did you mean %q?", name, similar))
	}
	return s.usage(fmt.Sprintf(`%q is not a command: "ops help" lists them`, name))
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	s := &session{stdout: stdout, stderr: stderr}
	err := s.dispatch(ctx, args)
	if _, ok := errors.AsType[usageError](err); ok {
		err = s.usage(err.Error())
	}
	if code, ok := errors.AsType[exitCode](err); ok || err == nil {
		return int(code)
	}
	text := forSource(admin.ForOperators(err.Error()))
	if ctx.Err() != nil && !strings.Contains(text, "interrupted") {
		text += " (interrupted)"
	}
	s.printCommands("the error below", err.Error()) // scripts take the last line for the error
	fmt.Fprintln(stderr, "ops:", strings.TrimPrefix(text, "admin: "))
	if s.json {
		_ = s.print(map[string]string{"error": text})
	}
	if _, differs := errors.AsType[*admin.DifferenceError](err); differs || errors.Is(err, admin.ErrMayBeBack) {
		return exitWarning
	}
	if errors.Is(err, admin.ErrBusy) {
		return exitBusy
	}
	return exitFailed
}
