//go:build integration

package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// TestMain runs the program instead of the tests if the binary is called "ops".
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "ops" {
		main()
	}
	for _, name := range []string{"OPS_ADDRS", "OPS_USER", "OPS_PASSWORD", "OPS_SOURCE_PASSWORD", "OPS_CA", "OPS_CERT", "OPS_KEY", "REDISCLI_AUTH", "VALKEYCLI_AUTH"} {
		os.Unsetenv(name)
	}
	os.Exit(m.Run())
}

// opsAt returns a function that runs a command line, checks its exit code, and returns its standard output.
func opsAt(t *testing.T, addr string) func(code int, args ...string) string {
	return func(code int, args ...string) string {
		t.Helper()
		var stdout, stderr strings.Builder
		got := run(t.Context(), append(args, "-addrs", addr, "-timeout", "1m"), &stdout, &stderr)
		require.Equal(t, code, got, "%v\n%s%s", args, &stdout, &stderr)
		return stdout.String()
	}
}

func TestErrorHasItsRemedyAsALineToPaste(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Config{Masters: 2, Elect: true})
	source, target := c.Addrs()[0], c.Addrs()[1]
	id, err := c.Do(t.Context(), source, "CLUSTER", "MYID")
	require.NoError(t, err)
	_, err = c.Do(t.Context(), target, "CLUSTER", "SETSLOT", 0, "IMPORTING", id)
	require.NoError(t, err)
	backup := []string{"backup", "-yes", "-addrs", source, "-timeout", "1m", t.TempDir()}

	var out strings.Builder
	require.Equal(t, exitFailed, run(t.Context(), backup, io.Discard, &out))
	_, line, found := strings.Cut(out.String(), "\n    ops ")
	require.True(t, found, &out)
	line, last, _ := strings.Cut(line, "\n")
	require.Regexp(t, `^ops: backup: .*\n$`, last)
	require.Equal(t, exitOK, run(t.Context(), append(strings.Fields(line), "-yes"), &out, &out), &out)
	require.Equal(t, exitOK, run(t.Context(), backup, &out, &out), &out)
}

func TestCommandsAndExitCodes(t *testing.T) {
	t.Parallel()
	c, source := clustertest.Start(t, clustertest.Config{Elect: true}), clustertest.Start(t, clustertest.Config{Masters: 1})
	ops, to, from := opsAt(t, c.Addrs()[0]), c.Addrs()[1], "redis://"+source.Addrs()[0]
	_, err := source.Do(t.Context(), source.Addrs()[0], "SET", "greeting", "hello")
	require.NoError(t, err)

	ops(exitUsage, "dance")
	ops(exitUsage, "reshard", "0-9")
	ops(exitUsage, "reshard", "9-0", to)
	ops(exitUsage, "scale", t.TempDir(), "-memory", "1:2XB")
	require.Contains(t, ops(exitFailed, "remove", "nobody", "--json"), `{"error":`)
	require.Contains(t, ops(exitOK, "reshard", "0-9", to), "move 10 slots")
	require.Contains(t, ops(exitOK, "reshard", "0-9", to, "-yes", "--json"), `"done":10,"total":10`)
	require.Contains(t, ops(exitOK, "reshard", "0-9", to), "nothing to do")
	ops(exitWarning, "import", from, "-compare-only", "-yes")
	ops(exitOK, "import", from, "-yes")
	require.Contains(t, ops(exitOK, "skew"), `"greeting"`)
	require.Contains(t, ops(exitOK, "scale", t.TempDir(), "-watch", "0", "-connections", "0:0.5", "-min", "1"), "would not lower")
	require.Contains(t, ops(exitOK, "scale", t.TempDir(), "-watch", "0", "-ops", "0:0.001"), "add 1 shards")
	require.Contains(t, ops(exitWarning, "health"), "has no replica")
	require.Regexp(t, `(?s)\n`+to+` +\w{8} +0 +547\d +0\n.*1 keys in 3 masters`, ops(exitOK, "info"))
	require.NoError(t, c.Kill(to))
	require.Contains(t, ops(exitWarning, "info"), "no answer")
	require.Regexp(t, `"copies":"first keep .*run ops import`, ops(exitCritical, "health", "-json"))
}

func TestFixDoesNotSayFinishedIfDeletedKeysMayBeBack(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Config{Masters: 2})
	owner, holder, key := c.Addrs()[0], c.Addrs()[1], "{"+hashtag.ForSlot(0)+"}"
	do := func(addr string, args ...any) any {
		reply, err := c.Do(t.Context(), addr, args...)
		require.NoError(t, err)
		return reply
	}
	host, port, _ := strings.Cut(holder, ":")
	do(owner, "SET", key, "value")
	do(holder, "CLUSTER", "SETSLOT", 0, "IMPORTING", do(owner, "CLUSTER", "MYID"))
	do(owner, "MIGRATE", host, port, key, 0, 60000)
	code, out := typed(t, "fix -yes "+owner)
	require.Equal(t, exitWarning, code, out)
	require.Contains(t, out, "deleted keys may be back")
	require.NotContains(t, out, "finished")
}

func TestHealthSaysWhatItCouldNotCheckInBothFormats(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{NodeTimeout: time.Minute, ConfigLines: []string{"maxmemory-policy allkeys-lru"}})
	addr, key := c.Addrs()[0], "{"+hashtag.ForSlot(0)+"}"
	_, err := c.Do(t.Context(), addr, "CONFIG", "SET", "maxmemory", "5mb")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ctx.Err() == nil {
			_, _ = c.Do(ctx, addr, "INCR", key)
		}
	})
	for _, format := range []string{"-json=false", "-json"} {
		require.Eventually(t, func() bool { // a search succeeds if no write falls into it
			var output strings.Builder
			run(ctx, []string{"health", format, "-addrs", addr}, &output, &output)
			return strings.Count(output.String(), "not checked: stray keys") == 1
		}, time.Minute, 10*time.Millisecond, format)
	}
}

func TestServeOutlivesItsSeedAndAnswersOnlyWithItsToken(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out, in := io.Pipe()
	code := make(chan int, 1)
	go func() { code <- run(ctx, []string{"serve", "-listen", "127.0.0.1:0", "-addrs", c.Addrs()[0]}, in, in) }()
	address, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.NoError(t, c.Kill(c.Addrs()[0]))
	page, err := url.Parse(strings.TrimSpace(address))
	require.NoError(t, err)
	for path, status := range map[string]int{page.Path + "state": http.StatusOK, "/state": http.StatusForbidden, "/other/state": http.StatusForbidden, "/": http.StatusForbidden} {
		response, err := http.Get("http://" + page.Host + path)
		require.NoError(t, err)
		response.Body.Close()
		require.Equal(t, status, response.StatusCode)
	}
	cancel()
	require.Equal(t, exitOK, <-code)
}

func TestScaleStartsAndStopsLocalProcesses(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{NodeTimeout: time.Minute})
	server, _ := realcluster.Find()
	ops, nodes := opsAt(t, c.Addrs()[0]), &localNodes{dir: t.TempDir()}
	t.Cleanup(func() {
		left, _ := nodes.Supplied(context.Background())
		for _, addr := range left {
			t.Error(addr, "was not released", nodes.Release(context.Background(), addr))
		}
	})
	ops(exitOK, "scale", nodes.dir, "-server", server, "-shards", "4", "-yes")
	require.Equal(t, 4, strings.Count(ops(exitWarning, "health"), "master of 4096 slots"))
	require.Contains(t, ops(exitOK, "scale", nodes.dir, "-watch", "0", "-memory", "1e9:2e9", "-yes"), "below their bands")
}

func TestEveryTLSFlagSwitchesTLSOn(t *testing.T) {
	t.Parallel()
	plain := clustertest.Start(t, clustertest.Config{Elect: true}).Addrs()[0]
	for flags, want := range map[string]string{
		"-server-name cluster": "found no cluster",
		"-key tls.key":         "-cert and -key",
		"-cert tls.crt":        "-cert and -key",
	} {
		var out strings.Builder
		code := run(t.Context(), strings.Fields("health -timeout 1s -addrs "+plain+" "+flags), &out, &out)
		require.Equal(t, exitFailed, code, flags)
		require.Contains(t, out.String(), want)
	}
}

func TestNodeThatCannotStartLeavesNoDirectory(t *testing.T) {
	nodes := &localNodes{dir: t.TempDir(), server: filepath.Join(t.TempDir(), "missing"), config: os.DevNull}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for ctx, want := range map[context.Context]error{t.Context(): os.ErrNotExist, cancelled: context.Canceled} {
		_, err := nodes.Supply(ctx)
		require.ErrorIs(t, err, want)
		left, err := os.ReadDir(nodes.dir)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

func TestShutdownThatWorksIsNoFailure(t *testing.T) {
	t.Parallel()
	ops := opsAt(t, clustertest.Start(t, clustertest.Config{Masters: 2}).Addrs()[0])
	ops(exitFailed, "call", "-yes", "shutdown", "nonsense")
	require.Equal(t, 2, strings.Count(ops(exitOK, "call", "-yes", "shutdown", "nosave"), ": OK"))
}

func TestInterruptionIsNotBlamedOnTheCluster(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	require.Equal(t, exitFailed, run(ctx, []string{"health", clustertest.Start(t, clustertest.Config{Masters: 1}).Addrs()[0]}, &out, &out))
	require.Equal(t, "ops: health: context canceled (interrupted)\n", out.String())
}

func TestEndlessScriptIsNamedAndCanBeKilled(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{Masters: 2, ConfigLines: []string{"lua-time-limit 50"}})
	ops, busy := opsAt(t, c.Addrs()[0]), c.Addrs()[1]
	ended := make(chan error, 1)
	go func() {
		_, err := c.Do(t.Context(), busy, "EVAL", "while true do end", 0)
		ended <- err
	}()
	require.Eventually(t, func() bool {
		_, out := typed(t, "health "+c.Addrs()[0])
		return strings.Contains(out, "SCRIPT KILL or FUNCTION KILL to the node")
	}, time.Minute, 50*time.Millisecond)
	require.Contains(t, ops(exitFailed, "call", "-yes", "script", "kill"), busy+": OK", "the other node runs no script")
	require.ErrorContains(t, <-ended, "killed")
}

func TestForcedFailoverNeedsNoSeedButTheReplica(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Config{Replicas: 1, Elect: true, NodeTimeout: time.Hour})
	master := c.Masters()[0]
	replica := c.Replicas(master)[0]
	require.NoError(t, c.Kill(master))
	opsAt(t, master)(exitOK, "failover", "-force", "-yes", replica)
	role, err := c.Do(t.Context(), replica, "ROLE")
	require.NoError(t, err)
	require.Contains(t, role, "master")
}

func TestEndlessScriptOfTheOnlySeedCanBeKilled(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{Masters: 1, ConfigLines: []string{"lua-time-limit 50"}})
	busy, ended := c.Addrs()[0], make(chan error, 1)
	go func() {
		_, err := c.Do(t.Context(), busy, "EVAL", "while true do end", 0)
		ended <- err
	}()
	require.Eventually(t, func() bool {
		_, out := typed(t, "health "+busy)
		return strings.Contains(out, "BUSY")
	}, time.Minute, 50*time.Millisecond)
	require.Contains(t, opsAt(t, busy)(exitOK, "call", "-yes", "script", "kill"), busy+": OK")
	require.ErrorContains(t, <-ended, "killed")
}

func TestPrintedCommandRunsAsItIs(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Config{Masters: 2, Elect: true, TLS: clustertest.ValidCertificate})
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, c.CertificatePEM(), 0o600))
	owner, err := c.Do(t.Context(), c.Addrs()[0], "CLUSTER", "MYID")
	require.NoError(t, err)
	_, err = c.Do(t.Context(), c.Addrs()[1], "CLUSTER", "SETSLOT", 0, "IMPORTING", owner)
	require.NoError(t, err)

	_, out := typed(t, "health -ca "+ca+" "+c.Addrs()[0])
	line := regexp.MustCompile(`(?m)^ +ops (fix .*)$`).FindStringSubmatch(out)
	require.NotNil(t, line, out)
	code, out := typed(t, line[1]+" -yes")
	require.Equal(t, exitOK, code, out)
	require.Contains(t, out, "slot 0")
}
