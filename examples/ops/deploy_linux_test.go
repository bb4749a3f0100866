//go:build integration

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// The test runs all shell blocks of the deployment guide as one script. If SLOTMESH_SERVER names a server program, the
// guide's upgrade step upgrades the nodes to that program.
func TestCommandsOfTheDeploymentPage(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	for _, program := range []string{"bash", "openssl", "redis-server", "redis-cli"} {
		if _, err := exec.LookPath(program); err != nil {
			integration.Lacks(t, "install %s to run this test: %v", program, err)
		}
	}
	text, err := os.ReadFile("../../docs/operating/deploy.md")
	require.NoError(t, err)
	script := "ops() { command ops \"$@\" -timeout 1m -patience 3m; }\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(text, -1) {
		script += string(block[1])
	}
	dir := t.TempDir()
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "ops")))
	newer, _ := realcluster.Find()
	t.Cleanup(func() { // the nodes of ops scale are daemons
		nodes := &localNodes{dir: filepath.Join(dir, "nodes")}
		addrs, _ := nodes.Supplied(context.Background())
		for _, addr := range addrs {
			require.NoError(t, nodes.Release(context.Background(), addr))
		}
	})

	out, err := runScript(t, dir, script, "PATH="+dir+":"+os.Getenv("PATH"), "HOST="+unusedHost(t), "NEW_SERVER="+newer, "GORACE=atexit_sleep_ms=0")
	if strings.Contains(out, "Bad directive") && strings.Contains(out, "tls-") {
		integration.Lacks(t, "redis-server was built without TLS: put one that was built with BUILD_TLS=yes on PATH")
	}
	require.NoError(t, err, out)
	require.Equal(t, 3, strings.Count(out, "\nhello\n"), "after the scaling, the restore and the upgrade:\n%s", out)
	require.NotContains(t, out, "NOPERM")
}

// unusedHost returns a loopback address that only this process uses. The test needs its own address, because the
// deployment guide uses fixed ports. On 127.0.0.1, another program could already be using these ports.
func unusedHost(t *testing.T) string {
	pid := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 100+pid>>16, byte(pid>>8), byte(pid))
	for i := range 14 {
		listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(7001+i/2+i%2*10000)))
		if err != nil {
			integration.Lacks(t, "stop the server that uses this port on all addresses: %v", err)
		}
		listener.Close()
	}
	return host
}

// runScript runs the script in its own process group, and stops any servers that the script leaves running.
func runScript(t *testing.T, dir, script string, env ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-exc", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), env...), 10*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	return string(out), err
}
