//go:build integration

package admin_test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func awaitFinding(b *bed, code string) admin.Finding {
	b.Helper()
	h := b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, code) })
	return h.Findings[slices.IndexFunc(h.Findings, func(f admin.Finding) bool { return f.Code == code })]
}

// requireSecondLoopback skips the test on a system that has only 127.0.0.1.
func requireSecondLoopback(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		integration.Lacks(t, "add 127.0.0.2 to the loopback interface: %v", err)
	}
	require.NoError(t, l.Close())
}

func TestHealthNamesAWrongAnnouncedAddress(t *testing.T) {
	requireSecondLoopback(t)
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	wrong := b.Masters[0]
	b.Do(wrong, "CONFIG", "SET", "cluster-announce-ip", "127.0.0.2")
	awaitFinding(b, "wrong-address")

	b.Admin = b.NewAdmin(b.Options) // it finds the node only as a seed
	f := awaitFinding(b, "wrong-address")
	_, port, _ := net.SplitHostPort(wrong)
	require.Equal(t, admin.Critical, f.Severity)
	require.Contains(t, f.Text, "cluster-announce-ip 127.0.0.2")
	require.Equal(t, []string{"redis-cli -h 127.0.0.1 -p " + port + " CONFIG SET cluster-announce-ip 127.0.0.1"}, f.Commands)

	b.Do(wrong, "CONFIG", "SET", "cluster-announce-ip", "127.0.0.1")
	b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "wrong-address", "link") })
}

func TestHealthNamesASecondNodeWithTheIDOfAMember(t *testing.T) {
	requireSecondLoopback(t)
	t.Parallel()
	b := shape{Masters: 3}.Real(t)
	original, dir := b.Masters[0], t.TempDir()
	b.Do(original, "CLUSTER", "SAVECONFIG")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nodes.conf"), readFile(b, b.Path(original, ""), "nodes.conf"), 0o600))
	program, err := realcluster.Find()
	require.NoError(t, err)
	twin := exec.CommandContext(t.Context(), program, b.Path(original, "redis.conf"), "--dir", dir, "--bind", "127.0.0.2", "--bind-source-addr", "127.0.0.2")
	twin.Dir = dir
	require.NoError(t, twin.Start())
	t.Cleanup(func() { _ = twin.Wait() })

	f := awaitFinding(b, "duplicate-id")
	_, port, _ := net.SplitHostPort(original)
	require.Equal(t, admin.Critical, f.Severity)
	require.Contains(t, f.Text, original)
	require.Contains(t, f.Text, "127.0.0.2:"+port)

	require.NoError(t, twin.Process.Kill())
	b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "duplicate-id", "new-address", "link") })
}

func TestNodeWithoutAnAddressIsNamedByItsID(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	reset := b.Masters[1]
	id := b.ID(reset)
	b.Do(reset, "CLUSTER", "RESET", "HARD")
	b.Options.Addrs = b.Masters[:1]
	b.AwaitHealth(func(*admin.Health) bool {
		b.Admin = b.NewAdmin(b.Options)
		return slices.ContainsFunc(b.Health().Nodes, func(n admin.Node) bool { return n.ID == id && n.Addr == "" })
	})
	text := b.Health().String()
	require.Contains(t, text, "a node without an address ("+id[:8]+")")
	require.NotRegexp(t, `(^|\s):\d`, text)
}

func TestRemediesComeWithLinesToPaste(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(10))
		b.AwaitReplicas()
		b.Open(0, b.Masters[0], b.Masters[1])
		f := awaitFinding(b, "open-slot")
		require.Len(b, f.Commands, 1)
		require.Regexp(b, `^ops fix -addrs [\w.]+:\d+,[\w.]+:\d+$`, f.Commands[0])
		require.Contains(b, b.Health().String(), "\n    "+f.Commands[0]+"\n")

		b.Kill(b.Masters[1], b.Masters[2])
		f = awaitFinding(b, "master-down")
		require.Regexp(b, `^ops failover -addrs \S+ -(force|takeover) (`+b.Replicas[1]+"|"+b.Replicas[2]+`)$`, f.Commands[0])
	})
}
