//go:build integration && unix

package realcluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServerAndToolsComeFromEnvironment(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"valkey-server", "valkey-cli", "redis-cli"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o700))
	}
	t.Setenv(serverVariable, filepath.Join(dir, "valkey-server"))

	path, err := Find()
	require.NoError(t, err)
	require.Equal(t, filepath.Join(dir, "valkey-server"), path)
	require.Equal(t, filepath.Join(dir, "valkey-cli"), Tool(t, "redis-cli"))
	_, err = FindTool("redis-benchmark")
	require.ErrorContains(t, err, "no valkey-benchmark beside")
}

func TestWrongServerPathFailsInsteadOfSkipping(t *testing.T) {
	t.Setenv(serverVariable, filepath.Join(t.TempDir(), "missing"))
	tb := &fakeTB{TB: t}
	Require(tb)
	require.ErrorContains(t, tb.failed, serverVariable)
}

func TestRequireAtLeastSkipsOlderServers(t *testing.T) {
	v := ServerVersion(t)
	tb := &fakeTB{TB: t}
	RequireAtLeast(tb, v)
	require.NoError(t, tb.skipped)

	RequireAtLeast(tb, Valkey(v.Major+1, 0), Redis(v.Major, v.Minor+1))
	require.ErrorContains(t, tb.skipped, serverVariable)
	require.ErrorContains(t, tb.skipped, v.String())
	require.NoError(t, tb.failed)
}
