//go:build integration

package realcluster

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func requireOwner(t *testing.T, c *Cluster, slot uint16, want string) {
	t.Helper()
	owner, err := c.Owner(testContext(t), slot)
	require.NoError(t, err)
	require.Equal(t, want, owner, "owner of slot %d", slot)
}

func TestClusterFailsOver(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := Start(t, Config{Replicas: 1, NodeTimeout: time.Second})
	masters := c.Masters()
	require.Len(t, masters, 3)
	require.Len(t, c.Addrs(), 6)
	require.Equal(t, masters, c.Addrs()[:3])

	for i, bounds := range [][2]uint16{{0, 5460}, {5461, 10922}, {10923, 16383}} {
		requireOwner(t, c, bounds[0], masters[i])
		requireOwner(t, c, bounds[1], masters[i])
	}

	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: masters[:1]})
	defer client.Close()
	for i := range 100 {
		require.NoError(t, client.Set(ctx, strconv.Itoa(i), i, 0).Err())
	}
	for i := range 100 {
		require.Equal(t, strconv.Itoa(i), client.Get(ctx, strconv.Itoa(i)).Val())
	}

	require.NoError(t, c.Kill(masters[0]))
	require.NoError(t, c.WaitReady(ctx))
	requireOwner(t, c, 0, c.Addrs()[3])

	require.NoError(t, c.Restart(ctx, masters[0]))
	require.NoError(t, c.WaitReady(ctx))
	role, err := c.Do(ctx, masters[0], "ROLE")
	require.NoError(t, err)
	require.Equal(t, "slave", role.([]any)[0], "the old master replicates the new one")
	requireOwner(t, c, 0, c.Addrs()[3])
}

// During startup, the masters have cluster-require-full-coverage switched off. After startup, the setting must have
// its configured value again.
func TestNodesHaveConfiguredCoverageAndOwnIDs(t *testing.T) {
	t.Parallel()
	for want, lines := range map[string][]string{"yes": nil, "no": {fullCoverage + " no"}} {
		ctx := testContext(t)
		c := Start(t, Config{Masters: 2, Replicas: 1, ConfigLines: lines})
		ids := map[string]bool{}
		for _, n := range c.nodes {
			setting, err := c.call(ctx, n, "CONFIG", "GET", fullCoverage)
			require.NoError(t, err)
			require.Equal(t, []any{fullCoverage, want}, setting)
			id, err := c.id(ctx, n)
			require.NoError(t, err)
			ids[id] = true
		}
		require.Len(t, ids, 4)
	}
}

func TestPassword(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	const password = `a "secret" #1`
	c := Start(t, Config{Masters: 2, Replicas: 1, Password: password})

	anonymous := redis.NewClient(&redis.Options{Addr: c.Addrs()[0]})
	defer anonymous.Close()
	require.ErrorContains(t, anonymous.Ping(ctx).Err(), "NOAUTH")

	_, err := c.Do(ctx, c.Masters()[0], "SET", "bar", "1")
	require.NoError(t, err)
	require.NoError(t, c.Migrate(ctx, slotOfBar, c.Masters()[1]))
	value, err := c.Do(ctx, c.Masters()[1], "GET", "bar")
	require.NoError(t, err)
	require.Equal(t, "1", value)

	_, err = c.Do(ctx, "127.0.0.1:1", "AUTH", password)
	require.Error(t, err)
	require.NotContains(t, err.Error(), "secret")
}

func TestStandalone(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := Start(t, Config{Standalone: true, Masters: 5})
	require.Len(t, c.Addrs(), 1)
	require.Equal(t, c.Addrs(), c.Masters())
	require.NoError(t, c.WaitReady(ctx))

	_, err := c.Do(ctx, c.Addrs()[0], "CLUSTER", "SLOTS")
	require.ErrorContains(t, err, "cluster support disabled")
	require.ErrorContains(t, c.Migrate(ctx, 0, c.Addrs()[0]), "cluster support disabled")
	_, err = c.Do(ctx, c.Addrs()[0], "DEBUG", "SLEEP", "0")
	require.NoError(t, err)
}

func TestStandaloneWithAReplica(t *testing.T) {
	t.Parallel()
	c := Start(t, Config{Standalone: true, Replicas: 1})
	_, err := c.Do(testContext(t), c.Addrs()[1], "SET", "k", "v")
	require.ErrorContains(t, err, "READONLY")
}

func TestEmptyMasterTakesASlot(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := Start(t, Config{Masters: 1, Replicas: 1, EmptyMasters: 1})
	require.NoError(t, c.Migrate(ctx, 0, c.Addrs()[2]))
	owner, err := c.Owner(ctx, 0)
	require.NoError(t, err)
	require.Equal(t, c.Addrs()[2], owner)
}

func TestKillAndRestart(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := Start(t, Config{Standalone: true, ConfigLines: []string{"appendonly yes", "appendfsync always"}})
	addr := c.Addrs()[0]
	_, err := c.Do(ctx, addr, "SET", "k", "v")
	require.NoError(t, err)

	require.NoError(t, c.Kill(addr))
	require.NoError(t, c.Kill(addr), "killing a node that is down is not an error")
	_, err = net.Dial("tcp", addr)
	require.Error(t, err, "Kill returned before the process had ended")
	_, err = c.Do(ctx, addr, "PING")
	require.ErrorContains(t, err, addr)
	require.ErrorIs(t, c.Pause(addr), errNotRunning)
	require.ErrorIs(t, c.Resume(addr), errNotRunning)

	for range 2 { // the first Restart starts a node that is down, the second one replaces a running process
		require.NoError(t, c.Restart(ctx, addr))
		value, err := c.Do(ctx, addr, "GET", "k")
		require.NoError(t, err)
		require.Equal(t, "v", value, "same port, same directory")
	}
}

func TestPauseAndResume(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := Start(t, Config{Standalone: true})
	addr := c.Addrs()[0]

	require.NoError(t, c.Pause(addr))
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	_, err := c.Do(short, addr, "PING")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, c.WaitReady(short), "no node is live")

	require.NoError(t, c.Resume(addr))
	reply, err := c.Do(ctx, addr, "PING")
	require.NoError(t, err)
	require.Equal(t, "PONG", reply)

	require.NoError(t, c.Pause(addr))
	require.NoError(t, c.Restart(ctx, addr), "a paused node can be killed")
	require.NoError(t, c.WaitReady(ctx))
}

func TestDoReturnsWhenContextEnds(t *testing.T) {
	t.Parallel()
	c := Start(t, Config{Standalone: true})
	addr := c.Addrs()[0]

	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error)
	go func() {
		_, err := c.Do(ctx, addr, "BLPOP", "empty", 0)
		failed <- err
	}()
	require.NoError(t, poll(testContext(t), func(ctx context.Context) (bool, error) {
		info, err := c.info(ctx, c.nodes[0], "clients")
		return err == nil && info["blocked_clients"] == "1", err
	}))
	cancel()
	require.ErrorIs(t, <-failed, context.Canceled)

	_, err := c.Do(t.Context(), addr, "GET", "missing")
	require.Equal(t, redis.Nil, err, "replies of the server are not wrapped")
	_, err = c.Do(t.Context(), addr)
	require.ErrorContains(t, err, addr)
	_, err = c.Do(t.Context(), "127.0.0.1:1", "PING")
	require.ErrorContains(t, err, "no such node")
}

func TestCloseRemovesProcessesAndFiles(t *testing.T) {
	t.Parallel()
	Require(t)
	ctx := testContext(t)
	c, err := New(ctx, Config{Masters: 2})
	require.NoError(t, err)
	require.DirExists(t, c.dir)
	require.NoError(t, c.Pause(c.Addrs()[1]), "a paused node has to end too")

	require.NoError(t, c.Close())
	require.NoError(t, c.Close())
	require.NoDirExists(t, c.dir)
	for _, n := range c.nodes {
		require.NotNil(t, n.proc.cmd.ProcessState, "%s was not reaped", n.addr)
		_, err := net.Dial("tcp", n.addr)
		require.Error(t, err)
	}
	require.ErrorIs(t, c.Restart(ctx, c.Addrs()[0]), errClosed)
	require.ErrorIs(t, c.WaitReady(ctx), errClosed)
	_, err = c.Do(ctx, c.Addrs()[0], "PING")
	require.ErrorIs(t, err, errClosed)
}

// This test is not parallel, because it checks the directory for temporary files.
func TestFailedNewLeavesNothing(t *testing.T) {
	Require(t)
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	requireEmpty := func() {
		left, err := os.ReadDir(temp)
		require.NoError(t, err)
		require.Empty(t, left)
	}

	_, err := New(t.Context(), Config{Masters: -1})
	require.ErrorContains(t, err, "negative Masters (-1)")
	requireEmpty()

	_, err = New(t.Context(), Config{Masters: 2, ConfigLines: []string{"no-such-directive yes"}})
	require.ErrorContains(t, err, "no-such-directive", "the error shows the log")
	requireEmpty()

	// New must time out after the server has started, but while it still reports cluster_state:fail. A master that
	// does not read the prepared nodes.conf stays in that state for at least two seconds. On a busy machine, the server
	// may start too late for a short timeout. So repeat with longer timeouts until the error mentions that state.
	for limit := 500 * time.Millisecond; err == nil || !strings.Contains(err.Error(), "cluster_state:fail"); limit += 500 * time.Millisecond {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		_, err = New(ctx, Config{Masters: 1, ConfigLines: []string{"cluster-config-file other.conf"}})
		cancel()
		require.Error(t, err)
		requireEmpty()
	}
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestLaunchTriesAnotherPort(t *testing.T) {
	for name, offset := range map[string]int{"client": 0, "bus": busOffset} {
		t.Run(name+" port", func(t *testing.T) {
			t.Parallel()
			Require(t)
			c, err := prepare(t.Context(), Config{Masters: 1})
			require.NoError(t, err)
			defer c.Close()
			n := c.nodes[0]
			require.NoError(t, c.prepareNode(n))
			// Occupy the port with a server that accepts connections but never replies.
			//
			// Retry Listen, because the port may still be in use for a moment. prepareNode has just opened and closed
			// a socket on this port. If a parallel test started a process at that moment, the child holds a copy of
			// the socket until it calls exec.
			var otherServer net.Listener
			err = poll(testContext(t), func(context.Context) (done bool, why error) {
				otherServer, why = net.Listen("tcp", loopback(n.port+offset))
				return why == nil, why
			})
			require.NoError(t, err)
			defer otherServer.Close()

			require.ErrorIs(t, c.run(testContext(t), n), errPortTaken)
			require.NoError(t, c.launch(testContext(t), n), "another port is tried")
		})
	}
}

func TestRequire(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	t.Setenv(serverVariable, "")
	_, err := Find()
	require.ErrorContains(t, err, "apt-get install redis-server")
	require.ErrorContains(t, err, "brew install redis")
	_, err = New(t.Context(), Config{})
	require.ErrorContains(t, err, "apt-get install redis-server")

	tb := &fakeTB{TB: t}
	Require(tb)
	require.ErrorContains(t, tb.failed, "redis-server")
	require.NoError(t, tb.skipped)
}

// fakeTB records whether a test would have been skipped or would have failed.
type fakeTB struct {
	testing.TB
	skipped, failed error
}

func (v *fakeTB) Skip(args ...any)  { v.skipped = args[0].(error) }
func (v *fakeTB) Fatal(args ...any) { v.failed = args[0].(error) }

func TestPollReturnsLastReason(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	reason := errors.New("not yet")
	attempts := 0
	err := poll(ctx, func(context.Context) (bool, error) {
		if attempts++; attempts == 1 {
			return false, reason
		}
		cancel()
		return false, context.DeadlineExceeded
	})
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, reason, "not the attempt that was cut off")
}

func TestSlotSharesMatchRedisCLI(t *testing.T) {
	for n := 1; n <= 20; n++ {
		next := 0
		for i := range n {
			first, last := slotShare(i, n)
			require.Equal(t, next, first)
			require.InDelta(t, slots/n, last-first+1, 1)
			next = last + 1
		}
		require.Equal(t, slots, next)
	}
}

func TestRefusedAddr(t *testing.T) {
	_, err := net.Dial("tcp", RefusedAddr())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	_, err = net.Listen("tcp", RefusedAddr())
	require.Error(t, err, "no server can use the address")
}
