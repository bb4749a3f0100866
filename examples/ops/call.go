package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/slotmesh/slotmesh/admin"
)

// questions are the commands that run without -yes, because they change nothing.
var questions = []string{
	"dbsize", "echo", "info", "lastsave", "ping", "role", "time",
	"acl getuser", "acl list", "acl users", "acl whoami", "client info", "client list", "config get", "function list", "function stats",
	"cluster countkeysinslot", "cluster info", "cluster keyslot", "cluster links", "cluster myid", "cluster nodes", "cluster shards", "cluster slots",
	"latency doctor", "latency history", "latency latest", "memory doctor", "memory stats", "module list",
	"pubsub channels", "pubsub numsub", "script exists", "slowlog get", "slowlog len",
}

func call(s *session) work {
	var o admin.CallOptions
	s.flags.BoolVar(&o.Masters, "masters", false, "send the command only to the masters")
	s.flags.BoolVar(&o.Replicas, "replicas", false, "send the command only to the replicas")
	alias(s.flags, "cluster-only-masters", "masters")
	alias(s.flags, "cluster-only-replicas", "replicas")
	yes := s.yesFlag("send a command that may change something")
	return func(ctx context.Context, args []string) error {
		name, withSubcommand := strings.ToLower(args[0]), strings.ToLower(strings.Join(args[:min(2, len(args))], " "))
		if !*yes && !slices.Contains(questions, name) && !slices.Contains(questions, withSubcommand) {
			return s.usage("nothing was sent, because the command may change every node: add -yes")
		}
		o.DB = s.connection.Database()
		results, err := s.admin.Call(ctx, args, o)
		if err != nil {
			return err
		}
		var failed int
		for _, r := range results {
			if r.Error != "" {
				failed++
			}
			if s.json {
				err = s.print(r)
			} else {
				err = printResult(s.stdout, r)
			}
		}
		if failed > 0 {
			return fmt.Errorf("the command failed at %d of %d nodes", failed, len(results))
		}
		return err
	}
}

// printResult begins each line with the address of the node, for grep.
func printResult(w io.Writer, r admin.CallResult) (err error) {
	lines := replyLines(r.Reply)
	if r.Error != "" {
		lines = []string{"(error) " + r.Error}
	}
	for _, line := range lines {
		if !utf8.ValidString(line) || strings.ContainsFunc(line, unicode.IsControl) { // a terminal would obey them
			line = strconv.Quote(line)
		}
		_, err = fmt.Fprintf(w, "%s: %s\n", nodeName(r.Addr, r.ID), line)
	}
	return err
}

func replyLines(reply any) (lines []string) {
	switch reply := reply.(type) {
	case nil:
		return []string{"(nil)"}
	case []any:
		for _, element := range reply {
			lines = append(lines, replyLines(element)...)
		}
		if len(reply) == 0 {
			return []string{"(empty)"}
		}
		return lines
	default:
		return strings.Split(strings.TrimSuffix(strings.ReplaceAll(fmt.Sprint(reply), "\r\n", "\n"), "\n"), "\n")
	}
}
