package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// buildOps builds ops from the working tree in the folder dir, and returns its path.
func buildOps(ctx context.Context, dir string) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/slotmesh/slotmesh").Output()
	if err != nil {
		return "", fmt.Errorf("find the source of ops: run this program in the repository, or give it -ops: %w", err)
	}
	path := filepath.Join(dir, "ops.exe")
	build := exec.CommandContext(ctx, "go", "build", "-C", strings.TrimSpace(string(root)), "-buildvcs=false", "-o", path, "./examples/ops")
	if output, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build ops: %w: %s", err, output)
	}
	return path, nil
}

// A program is one run of ops or redis-cli.
type program struct {
	args     []string // beginning with the path
	input    []byte
	warnings int // an exit code besides 0 that is no failure
}

// seed returns the address at which a program enters the cluster.
func (c *contest) seed() string { return c.site.announced(c.site.nodes[0]) }

func (c *contest) ops(args ...string) program {
	return program{args: slices.Concat([]string{c.survey.ops}, args, []string{"-addrs", c.seed()})}
}

func redisCLI(args ...string) program {
	return program{args: append([]string{must1(realcluster.FindTool("redis-cli"))}, args...)}
}

// redisCLIAt returns a run of redis-cli that talks to one node.
func (c *contest) redisCLIAt(node *redis.Client, args ...string) program {
	host, port, _ := net.SplitHostPort(c.site.announced(node))
	return redisCLI(append([]string{"-h", host, "-p", port}, args...)...)
}

// execute runs the programs at once. The lap has the CPU time of their processes, and the caller sets what it has checked.
func (c *contest) execute(programs ...program) (l lap, output string) {
	ctx, cancel := context.WithTimeout(c.interrupted, lapTimeout)
	defer cancel()
	cmds, outputs, start := make([]*exec.Cmd, len(programs)), make([]bytes.Buffer, len(programs)), time.Now()
	var failed error
	for i, p := range programs {
		cmds[i] = exec.CommandContext(ctx, p.args[0], p.args[1:]...)
		cmds[i].Stdin, cmds[i].Stdout, cmds[i].Stderr = bytes.NewReader(p.input), &outputs[i], &outputs[i]
		failed = errors.Join(failed, cmds[i].Start())
	}
	for i, cmd := range cmds {
		err := cmd.Wait()
		if cmd.ProcessState == nil {
			continue // it has not started
		}
		text := outputs[i].String()
		if err != nil && cmd.ProcessState.ExitCode() != programs[i].warnings {
			failed = errors.Join(failed, fmt.Errorf("%v: %w: %s", cmd.Args[1:], err, lastPart(text)))
		}
		l.cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		output += text
	}
	l.took = time.Since(start)
	must(failed)
	return l, output
}

func lastPart(output string) string { return output[max(0, len(output)-2000):] }

func expectOutput(output, want string) {
	expect(strings.Contains(output, want), "the output lacks %q: %s", want, lastPart(output))
}
