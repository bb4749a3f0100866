//go:build integration

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/routing"
)

func TestEmbedded(t *testing.T) {
	integration.Require(t) // slow
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out, errs bytes.Buffer
	args := strings.Fields("-for 7s -down 2500ms -deadline 1500ms -rate 200")
	require.Equal(t, 0, run(ctx, args, &out, &errs), errs.String())
	t.Log("\n" + out.String())
	require.Contains(t, out.String(), "a cluster in this process")
	requireFailover(t, out.String(), "program: Promote ")
}

// The test runs in virtual time. A shard that keeps its master must not be affected: in every second, all calls to
// that shard must succeed.
func TestOtherShardsAreNotAffected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set, err := parse([]string{"-rate", "200"}, io.Discard)
		require.NoError(t, err)
		var out bytes.Buffer
		require.NoError(t, embedded(t.Context(), set, clustertest.Config{InMemory: true, Seed: 1}, &out))
		t.Log("\n" + out.String())
		requireFailover(t, out.String(), "cluster: Elected ")
		require.NotContains(t, out.String(), "Promote")
		rows := rowPattern.FindAllStringSubmatch(out.String(), -1)
		require.Len(t, rows, 10, "a line for each second")
		for i, row := range rows {
			require.Equal(t, strconv.Itoa(i+1), row[1])
			for _, calls := range row[3:5] {
				n, err := strconv.Atoi(calls)
				require.NoError(t, err)
				require.InDelta(t, 200, n, 8, "calls at the edges may belong to the next second: %s", row[0])
			}
			if i == 3 {
				require.Equal(t, "0", row[2], "shard 1 has no master")
			}
		}
		for _, line := range regexp.MustCompile(`(?m)^  shard [23] .*ms .*$`).FindAllString(out.String(), -1) {
			require.Equal(t, "0", strings.Fields(line)[3], "no call failed: %s", line)
		}
	})
}

func TestInterruptionWithoutMasterStillPrintsSummary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set, err := parse([]string{"-rate", "100"}, io.Discard)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		var out bytes.Buffer
		require.NoError(t, embedded(ctx, set, clustertest.Config{InMemory: true, Seed: 1}, &out))
		require.Contains(t, out.String(), "cluster: Elected")
		require.Contains(t, out.String(), "s, until the demo ended.")
		require.NotContains(t, out.String(), "Restart 127")
		require.Contains(t, out.String(), "none lost")
	})
}

// rowPattern matches the output line for one second of the demo. It captures the second, and the number of calls to
// each of the three shards.
var rowPattern = regexp.MustCompile(`(?m)^ +(\d+) s +(\d+) +(\d+) +(\d+) .*$`)

// requireFailover checks the output of a successful run.
func requireFailover(t *testing.T, out, promotion string) {
	t.Helper()
	rest := out
	for _, want := range []string{
		"program: Kill ", "client: ", promotion, "client: shard 1 is served by ", "program: Restart ", "Summary",
		"No call to shard 1 succeeded for ", " until the promotion, ", "calls failed, all of them on shard 1.",
		"not executed: ", "none lost", "none ran; no INCR ran twice",
	} {
		_, after, found := strings.Cut(rest, want)
		require.True(t, found, "%q is missing, or in the wrong order, in\n%s", want, out)
		rest = after
	}
}

func TestManualFailoverOfRealServersCausesNoError(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{Replicas: 1, NodeTimeout: 5 * time.Second})
	p := startOn(t, c.Addrs()[1])
	replica := c.Addrs()[3]
	p.waitFor("  1 s ")
	require.NoError(t, c.Promote(t.Context(), replica))
	require.Contains(t, p.waitFor("is served by"), replica)
	p.interrupt()
	require.Contains(t, p.waitFor("failures"), " 0 of ")
	p.waitFor("none lost")
	require.Equal(t, 0, p.stop(), &p.stderr)
}

// A program is a running instance of this example. It uses a cluster that the test has started.
type program struct {
	t         *testing.T
	cluster   *clustertest.Cluster // nil if the cluster has real servers
	interrupt context.CancelFunc
	lines     *bufio.Scanner
	stderr    bytes.Buffer
	code      chan int
}

// startOnNewCluster runs the program on a new embedded cluster.
func startOnNewCluster(t *testing.T) *program {
	c := clustertest.Start(t, clustertest.Config{Replicas: 1})
	p := startOn(t, c.Addrs()[1])
	p.cluster = c
	return p
}

// startOn runs the program on the cluster of the node at addr.
func startOn(t *testing.T, addr string) *program {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	printed, stdout := io.Pipe()
	p := &program{t: t, interrupt: cancel, lines: bufio.NewScanner(printed), code: make(chan int, 1)}
	go func() {
		p.code <- run(ctx, []string{"-rate", "100", "-deadline", "20s", "-addrs", addr}, stdout, &p.stderr)
		stdout.Close()
	}()
	return p
}

// waitFor returns the next line that contains text.
func (p *program) waitFor(text string) string {
	p.t.Helper()
	for p.lines.Scan() {
		p.t.Log(p.lines.Text())
		if strings.Contains(p.lines.Text(), text) {
			return p.lines.Text()
		}
	}
	require.FailNow(p.t, "the program ended", "with %d before it printed %q: %s", <-p.code, text, &p.stderr)
	return ""
}

// stop interrupts the program and returns its exit code.
func (p *program) stop() int {
	p.interrupt()
	for p.lines.Scan() {
		p.t.Log(p.lines.Text())
	}
	return <-p.code
}

// counter returns the key of a counter that the program has written, and the address of its master.
func (p *program) counter() (addr, key string) {
	for _, addr := range p.cluster.Masters() {
		keys, err := p.cluster.Do(p.t.Context(), addr, "keys", "failover:*")
		require.NoError(p.t, err)
		if keys := keys.([]any); len(keys) > 0 {
			return addr, keys[0].(string)
		}
	}
	require.FailNow(p.t, "no node has a counter")
	return "", ""
}

func TestExternalClusterWithFailover(t *testing.T) {
	t.Parallel()
	p := startOnNewCluster(t)
	p.waitFor("CLUSTER FAILOVER")
	p.waitFor("  1 s ")
	replica := p.cluster.Addrs()[3]
	require.NoError(t, p.cluster.Promote(t.Context(), replica))
	require.Contains(t, p.waitFor("is served by"), "shard 1 is served by "+replica)
	p.interrupt()
	require.Contains(t, p.waitFor("shard 1 "), ", then "+replica)
	p.waitFor("0 of ")
	p.waitFor("none lost")
	require.Equal(t, 0, p.stop(), &p.stderr)
	for _, addr := range p.cluster.Addrs() {
		left, err := p.cluster.Do(t.Context(), addr, "dbsize")
		require.NoError(t, err)
		require.Zero(t, left, "keys left on %s", addr)
	}
}

// The test changes a counter with another client, as if the cluster had lost or repeated an INCR.
func TestLostAndRepeatedIncrementsAreReported(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		command string
		by      int
		want    string
	}{
		"twice": {"incrby", 2, "2 INCRs ran twice"},
		"lost":  {"decrby", 3, "3 acknowledged INCRs are lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startOnNewCluster(t)
			p.waitFor("  1 s ")
			addr, key := p.counter()
			_, err := p.cluster.Do(t.Context(), addr, tc.command, key, tc.by)
			require.NoError(t, err)
			require.Equal(t, 1, p.stop())
			require.Contains(t, p.stderr.String(), tc.want)
		})
	}
}

// If a replica becomes master without having received all writes, the program reports the lost
// writes. They are not an error of the client.
func TestLostByAsynchronousReplication(t *testing.T) {
	t.Parallel()
	p := startOnNewCluster(t)
	master, replica := p.cluster.Addrs()[0], p.cluster.Addrs()[3]
	p.waitFor("  1 s ")
	require.NoError(t, p.cluster.Cut(master, replica))
	p.waitFor("  2 s ")
	require.NoError(t, p.cluster.Kill(master))
	require.NoError(t, p.cluster.Promote(t.Context(), replica))
	p.waitFor("is served by")
	p.interrupt()
	require.NotContains(t, p.waitFor("INCRs acknowledged"), "none")
	p.waitFor("replication is")
	require.Equal(t, 0, p.stop(), &p.stderr)
}

func TestInterruptionPrintsSummary(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := clustertest.Start(t, clustertest.Config{})
	var out, errs bytes.Buffer
	require.Equal(t, 1, run(ctx, []string{"-addrs", c.Addrs()[0]}, &out, &errs))
	require.Contains(t, errs.String(), context.Canceled.Error(), "the demo had not begun")

	p := startOnNewCluster(t)
	p.waitFor("failed calls")
	p.interrupt()
	p.waitFor("Nothing happened")
	require.Equal(t, 0, p.stop(), &p.stderr)
}

func TestCauseNamesRootError(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for want, err := range map[string]error{
		"deadline":                          fmt.Errorf("get: %w", context.DeadlineExceeded),
		"deadline after connection refused": &slotmesh.Error{Err: fmt.Errorf("%w while waiting after: %w", context.DeadlineExceeded, refused)},
		"deadline after CLUSTERDOWN":        fmt.Errorf("%w while waiting after: %w", context.DeadlineExceeded, clusterDown{}),
		"connection broke":                  &slotmesh.Error{Err: io.EOF},
		"CLUSTERDOWN":                       clusterDown{},
		"no node serves the slot":           fmt.Errorf("get: %w", slotmesh.ErrUncovered),
	} {
		require.Equal(t, want, cause(err))
	}
	require.Equal(t, routing.NotExecuted, outcomeOf(clusterDown{}), "CLUSTERDOWN proves that the command did not run")
	require.Equal(t, routing.Unknown, outcomeOf(&slotmesh.Error{Err: io.EOF}))
}

type clusterDown struct{}

func (clusterDown) Error() string { return "CLUSTERDOWN The cluster is down" }
func (clusterDown) RedisError()   {}

func TestBadArguments(t *testing.T) {
	down := realcluster.RefusedAddr()
	for args, want := range map[string]struct {
		code int
		text string
	}{
		"-x":                             {2, "-x"},
		"127.0.0.1:1":                    {2, "127.0.0.1:1"},
		"-for -1s":                       {2, "-for -1s"},
		"-deadline 0s":                   {2, "-deadline 0s"},
		"-down 9s":                       {2, "-down 9s"},
		"-down 1s -addrs 127.0.0.1:1":    {2, "-down"},
		"-callers 0":                     {2, "-callers 0"},
		"-rate -1":                       {2, "-rate -1"},
		"-addrs " + down:                 {1, down},
		"-addrs localhost":               {1, "localhost"},
		"-addrs redis://:secret@" + down: {1, down},
	} {
		t.Run(args, func(t *testing.T) {
			var out, errs bytes.Buffer
			require.Equal(t, want.code, run(t.Context(), strings.Fields(args), &out, &errs))
			require.Contains(t, errs.String(), want.text)
			require.NotContains(t, errs.String(), "secret")
			require.Empty(t, out.String())
		})
	}
}
