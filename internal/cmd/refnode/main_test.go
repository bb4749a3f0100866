//go:build integration

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// If this environment variable is set, the test binary runs the refnode program instead of the tests.
const beProgram = "REFNODE_TEST_IS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(beProgram) != "" {
		main()
		return
	}
	m.Run()
}

// The test starts and controls the program with package realcluster, which was written for redis-server.
func TestProgramStandsInForRedisServer(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the test sends SIGTERM")
	}
	program, err := os.Executable()
	require.NoError(t, err)
	t.Setenv(beProgram, "1")
	t.Setenv("SLOTMESH_SERVER", program)
	c := realcluster.Start(t, realcluster.Config{
		Masters: 1, Replicas: 1, Password: `a "secret"`, TLS: realcluster.NewTLS(t, "node"), ConfigLines: []string{"logfile own.log"},
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	do := func(addr string, args ...any) string { return fmt.Sprint(c.Do(ctx, addr, args...)) }
	master, replica := c.Addrs()[0], c.Addrs()[1]
	id := do(master, "cluster", "myid")

	require.Contains(t, do(master, "set", "k", "kept"), "OK")
	require.NoError(t, c.Shutdown(ctx, master))
	require.Contains(t, do(replica, "cluster", "failover", "takeover"), "OK")
	require.NoError(t, c.Restart(ctx, master))
	require.NoError(t, c.WaitReady(ctx))
	require.Equal(t, id, do(master, "cluster", "myid"))
	require.Contains(t, do(replica, "get", "k"), "kept")
	require.Contains(t, do(master, "info", "keyspace"), "keys=1,")

	dir, err := c.Dir(master)
	require.NoError(t, err)
	_, err = lockView(filepath.Join(dir, "nodes.conf"))
	require.ErrorContains(t, err, "another --dir")
	do(master, "shutdown", "nosave")
	require.Eventually(t, func() bool {
		log, _ := os.ReadFile(filepath.Join(dir, "own.log"))
		return strings.Count(string(log), "Ready to accept connections") == 2 && strings.Count(string(log), "has shut down") == 2
	}, time.Minute, 10*time.Millisecond)
}

func TestNodeOfAnotherAuthorityIsRefused(t *testing.T) {
	ours, theirs := realcluster.NewTLS(t, "node").Client, realcluster.NewTLS(t, "node").Client
	leaf, err := x509.ParseCertificate(theirs.Certificates[0].Certificate[0])
	require.NoError(t, err)
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}
	require.Error(t, tlsNetwork{roots: ours.RootCAs}.verify(state))
	require.NoError(t, tlsNetwork{roots: theirs.RootCAs}.verify(state))
}

func TestArgumentsOverrideTheFile(t *testing.T) {
	file := "# comment\r\nPORT 1\r\nrequirepass \"two words\"\nsave \"\"\n"
	o, err := parseOptions(strings.Fields("- --port 7000 --bind 127.0.0.1 -::1 --cluster-node-timeout 5"), strings.NewReader(file))
	require.NoError(t, err)
	cfg, err := o.nodeConfig()
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:7000", cfg.Addr)
	require.Equal(t, "two words", cfg.Password)
	require.Equal(t, map[string]string{"save": "", "cluster-node-timeout": "5"}, cfg.Parameters)
}

func TestWrongOptionsAreNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("broken.conf", []byte("no node\n"), 0o600))
	for args, want := range map[string]string{
		"missing.conf":                      "missing.conf",
		"-":                                 "line 1",
		"--appendonly yes":                  "never writes",
		"--port":                            "--option value",
		"--port 70000":                      "option port",
		"--tls-port 7000":                   "one client port",
		"--tls-cluster yes":                 "together",
		"--bind 127.0.0.1 ::1":              "one address",
		"--cluster-config-file broken.conf": "broken.conf",
	} {
		err := run(t.Context(), strings.Fields(args), strings.NewReader(`requirepass "secret`), io.Discard)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestNodeDoesNotStartWithWhatItCannotDo(t *testing.T) {
	for args, want := range map[string]string{
		"--colour red":         "colour is unknown",
		"--cluster-enabled no": "supports only 'yes'",
		"--dir missing":        "nodes.conf",
	} {
		t.Chdir(t.TempDir())
		o, err := parseOptions(strings.Fields(args), nil)
		require.NoError(t, err)
		cfg, err := o.nodeConfig()
		require.NoError(t, err)
		require.NoError(t, keepView(&cfg, o.path("cluster-config-file")))
		cfg.Network = transport.NewMemory()
		var out strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends a node that has started by mistake
		t.Cleanup(cancel)
		require.ErrorContains(t, serve(ctx, cfg, log.New(&out, "", 0)), want)
		require.NotContains(t, out.String(), "Ready")
	}
}
