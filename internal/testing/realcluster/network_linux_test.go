//go:build integration

package realcluster

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

const isolatedEnv = "REALCLUSTER_TEST_ISOLATED"

// When the network of a master is cut, the other masters elect its replica. When the network
// works again, the old master becomes a replica. The test starts this test binary again in a
// separate network namespace.
func TestFailoverWhenNetworkIsCut(t *testing.T) {
	if os.Getenv(isolatedEnv) == "" {
		runIsolated(t)
		return
	}
	ctx := testContext(t)
	require.NoError(t, exec.CommandContext(ctx, "ip", "link", "set", "lo", "up").Run())
	require.NoError(t, Isolation(ctx))
	c := Start(t, Config{Replicas: 1, Isolated: true})
	victim, replica := c.Addrs()[0], c.Addrs()[3]
	requireOwner(t, c, 0, victim)

	require.NoError(t, c.Cut(ctx, victim))
	require.NoError(t, c.WaitReady(ctx))
	requireOwner(t, c, 0, replica)

	require.NoError(t, c.Heal(ctx, victim))
	require.NoError(t, c.WaitReady(ctx))
	require.NoError(t, poll(ctx, func(ctx context.Context) (bool, error) {
		role, err := c.Do(ctx, victim, "ROLE")
		return err == nil && role.([]any)[0] == "slave", err
	}))
	require.Error(t, c.Cut(ctx, replica), "this node is not isolated")
}

func runIsolated(t *testing.T) {
	t.Parallel()
	Require(t)
	if _, err := exec.LookPath("ip"); err != nil {
		integration.Lacks(t, "the program ip is missing (apt-get install iproute2): %v", err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), isolatedEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	if cmd.Process == nil {
		integration.Lacks(t, "cannot create a network namespace: %v", err)
	}
	require.NoError(t, err, "%s", out)
}
