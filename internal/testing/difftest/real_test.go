//go:build integration

package difftest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// startTimeout is the time limit for starting the clusters. It is long, because the machine
// may be busy.
const startTimeout = time.Minute

// realPair returns two clusters of real nodes. All tests of the process share them, and every run
// resets them first. Without a redis-server it fails the test.
func realPair(tb testing.TB) (a, b *realcluster.Cluster) {
	tb.Helper()
	all := startedReal(tb)
	return all[0], all[1]
}

// thirdReal returns the real cluster that is compared with embedded nodes. This cluster is separate from the two
// clusters of realPair, so that the tests that use realPair cannot change its epochs.
func thirdReal(tb testing.TB) *realcluster.Cluster {
	tb.Helper()
	return startedReal(tb)[2]
}

func startedReal(tb testing.TB) [3]*realcluster.Cluster {
	tb.Helper()
	realcluster.Require(tb)
	all, err := startReal()
	require.NoError(tb, err)
	return all
}

var startReal = sync.OnceValues(func() (all [3]*realcluster.Cluster, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for i := range all {
		group.Go(func() (err error) {
			all[i], err = startSilent(ctx)
			return err
		})
	}
	err = group.Wait()
	for _, c := range all {
		if c != nil {
			started = append(started, c)
		}
	}
	return all, err
})

// started contains the clusters that TestMain must close.
var started []*realcluster.Cluster

func TestMain(m *testing.M) {
	code := m.Run()
	for _, c := range started {
		if err := c.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

func startSilent(ctx context.Context) (*realcluster.Cluster, error) {
	c, err := realcluster.New(ctx, realcluster.Config{
		NodeTimeout: 24 * time.Hour, // with this timeout, no node is ever suspected to have failed
		MayGoDown:   true,
		// hz sets how often the server checks its blocked clients.
		ConfigLines: []string{"hz 500", "dynamic-hz no"},
	})
	if err != nil {
		return nil, err
	}
	return c, silenceBus(ctx, c)
}

// pollEvery is the interval at which a condition is checked.
const pollEvery = 5 * time.Millisecond

// silenceBus stops all background activity of the nodes, so that only the test's commands change their state. It stops
// the messages on the cluster bus, and the background deletion of expired keys.
//
// To stop the messages, it tells all nodes to ignore pongs. Each node then keeps waiting for a pong. It sends no
// further ping for half the node timeout, which is 12 hours here.
func silenceBus(ctx context.Context, c *realcluster.Cluster) error {
	const pong = 1
	if err := poll(ctx, func() error { return sameEpoch(ctx, c) }); err != nil {
		return err
	}
	for _, addr := range c.Addrs() {
		if _, err := c.Do(ctx, addr, "DEBUG", "SET-ACTIVE-EXPIRE", 0); err != nil {
			return err
		}
		if _, err := c.Do(ctx, addr, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", pong); err != nil {
			return err
		}
	}
	for _, addr := range c.Addrs() {
		if err := poll(ctx, func() error { return waitsForPongs(ctx, c, addr) }); err != nil {
			return err
		}
	}
	// Each node has now sent its last pings. Wait until these pings and all earlier messages have arrived. To find
	// out, send test messages over the same links, in two rounds. One round is not enough: on a new link, the first
	// test message may be sent before the ping.
	for _, round := range []string{"first", "second"} {
		if err := allReceiveMessages(ctx, c, round); err != nil {
			return err
		}
	}
	return nil
}

// poll calls the function `try` until try returns nil.
func poll(ctx context.Context, try func() error) error {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		why := try()
		if why == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; last: %w", ctx.Err(), why)
		case <-tick.C:
		}
	}
}

// sameEpoch returns nil if all nodes know the highest epoch of the cluster.
func sameEpoch(ctx context.Context, c *realcluster.Cluster) error {
	for _, addr := range c.Addrs() {
		info, err := c.Do(ctx, addr, "CLUSTER", "INFO")
		if err != nil {
			return err
		}
		if want := fmt.Sprintf("cluster_current_epoch:%d\r\n", len(c.Addrs())); !strings.Contains(fmt.Sprint(info), want) {
			return fmt.Errorf("CLUSTER INFO of %s lacks %q", addr, want)
		}
	}
	return nil
}

// waitsForPongs returns nil if the node at addr is connected to every peer and is waiting for a pong from every peer.
//
// If the node is connected to a peer but has not pinged it, waitsForPongs closes the link to that peer and returns an
// error. The node then reconnects and sends a ping, so a later call can succeed.
func waitsForPongs(ctx context.Context, c *realcluster.Cluster, addr string) error {
	text, err := c.Do(ctx, addr, "CLUSTER", "NODES")
	if err != nil {
		return err
	}
	for line := range strings.Lines(fmt.Sprint(text)) {
		// line of CLUSTER NODES: <id> <addr> <flags> <master> <ping> <pong> <epoch> <link> ...
		f := strings.Fields(line)
		waits, linked := f[4] != "0", f[7] == "connected"
		if strings.Contains(f[2], "myself") || waits && linked {
			continue
		}
		if linked {
			if _, err := c.Do(ctx, addr, "DEBUG", "CLUSTERLINK", "KILL", "to", f[0]); err != nil {
				return err
			}
		}
		return fmt.Errorf("%s does not wait for a pong of %s", addr, f[0])
	}
	return nil
}

// allReceiveMessages waits until every node has received a new message from every other node. Messages between two
// nodes arrive in order, so all earlier messages have then arrived too.
func allReceiveMessages(ctx context.Context, c *realcluster.Cluster, round string) error {
	for _, addr := range c.Addrs() {
		if err := receivesMessages(ctx, c, addr, round); err != nil {
			return err
		}
	}
	return nil
}

// receivesMessages waits until the node at addr has received a new Pub/Sub message from every node. Each call uses new
// channel names, so that a late message from an earlier call is not mistaken for a new one.
func receivesMessages(ctx context.Context, c *realcluster.Cluster, addr, round string) error {
	conn, err := dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, from := range c.Addrs() {
		channel := fmt.Sprint(round, from, addr)
		if err := conn.send(appendCommand(nil, command{args: []string{"SUBSCRIBE", channel}})); err != nil {
			return err
		}
		if _, err := conn.receive(); err != nil {
			return err
		}
		if _, err := c.Do(ctx, from, "PUBLISH", channel, "message"); err != nil {
			return err
		}
		if _, err := conn.receive(); err != nil {
			return fmt.Errorf("%s receives nothing from %s: %w", addr, from, err)
		}
	}
	return nil
}
