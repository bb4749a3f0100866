// Ops operates a Redis or Valkey cluster with package admin.
//
//	ops create -replicas 1 -yes host1:6379 host2:6379 ...
//	ops health -addrs host1:6379
//	ops rebalance -addrs host1:6379 -by memory
//
// Without arguments it lists its commands. A command that changes something prints its plan, and runs it only with -yes.
// After an interruption, run the same command again.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"

	"github.com/slotmesh/slotmesh/admin"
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

const usageFooter = `
Plans run only with -yes. "ops COMMAND -h" lists the flags.
The password comes from OPS_PASSWORD. OPS_ADDRS, OPS_USER, OPS_CA, OPS_CERT and OPS_KEY are the defaults of their flags.
Exit codes: 0 done, 1 failed, 2 wrong usage, 3 warnings or differences, 4 critical findings, 5 another operation is running.
`

// An exitCode is an error that only sets the exit status. The program prints no message for it.
type exitCode int

func (c exitCode) Error() string { return "exit code " + strconv.Itoa(int(c)) }

// A command is a subcommand of ops. The function `prepare` declares the flags of the subcommand. It returns the
// function that runs the subcommand.
type command struct {
	name, args, summary string
	prepare             func(*session) work
}

type work func(ctx context.Context, args []string) error

var commands = []command{
	{"health", "", "check all nodes", health},
	{"metrics", "", "show the figures of all nodes", metrics},
	{"skew", "", "show uneven load, and its causes", skew},
	{"serve", "", "serve the live page", serve},
	{"create", "ADDR...", "make a cluster of empty nodes", create},
	{"add", "ADDR", "add an empty node", add},
	{"remove", "NODE...", "move the slots of nodes away, and remove the nodes", remove},
	{"failover", "REPLICA", "make a replica the master", failover},
	{"reshard", "SLOTS MASTER", "move slots, such as 0-99,200, to a master", reshard},
	{"rebalance", "", "even out the load of the masters", rebalance},
	{"fix", "", "repair open slots, missing owners and stray keys", fix},
	{"scale", "DIR", "add or remove shards, as local processes with files in DIR", scale},
	{"backup", "DIR", "save all shards", backup},
	{"verify", "DIR", "check a backup", verify},
	{"prune", "PARENT", "delete old backups", prune},
	{"restore", "DIR", "load a backup into an empty cluster", restore},
	{"import", "URL", "copy the keys of redis://host:port; password in OPS_SOURCE_PASSWORD", importKeys},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	i := slices.IndexFunc(commands, func(c command) bool { return len(args) > 0 && c.name == args[0] })
	if i < 0 {
		fmt.Fprint(stderr, "usage: ops COMMAND [flags] [arguments]\n\n")
		for _, c := range commands {
			fmt.Fprintf(stderr, "  %-22s%s\n", c.name+" "+c.args, c.summary)
		}
		fmt.Fprint(stderr, usageFooter)
		return exitUsage
	}
	s := &session{stdout: stdout, stderr: stderr}
	err := s.run(ctx, commands[i], args[1:])
	if code, ok := errors.AsType[exitCode](err); ok || err == nil {
		return int(code)
	}
	if fmt.Fprintln(stderr, "ops:", err); s.json {
		_ = s.print(map[string]string{"error": err.Error()})
	}
	if _, differs := errors.AsType[*admin.DifferenceError](err); differs {
		return exitWarning
	}
	if errors.Is(err, admin.ErrBusy) {
		return exitBusy
	}
	return exitFailed
}
