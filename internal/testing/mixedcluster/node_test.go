//go:build integration

package mixedcluster

import (
	"context"
	"flag"
	"fmt"
	"net"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const (
	patience = 2 * time.Minute

	// These constants are values for cluster-node-timeout. calmTimeout is long, so that a busy machine cannot cause a
	// failover. After a test has killed a node, the test switches to quickTimeout to speed up the failover.
	calmTimeout  = 20 * time.Second
	quickTimeout = time.Second
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // run many tests in parallel, because they mostly wait for server timers
	m.Run()
}

// isSameVersion reports whether the real servers have the version that embedded nodes imitate.
func isSameVersion(t *testing.T) bool {
	v := realcluster.ServerVersion(t)
	return v.Major == 7 && v.Minor == 0
}

func requireSameVersion(t *testing.T) {
	if !isSameVersion(t) {
		t.Skip("embedded nodes have the texts and the data formats of Redis 7.0: set SLOTMESH_SERVER to such a server")
	}
}

// A node is a real or an embedded node.
type node struct {
	t                    *testing.T
	id, addr, host, port string
	client               *redis.Client
	kill                 func()
}

func connect(t *testing.T, kill func(addr string) error, addrs []string) (nodes []*node) {
	for _, addr := range addrs {
		n := &node{t: t, addr: addr, kill: func() { require.NoError(t, kill(addr)) }}
		n.client = redis.NewClient(&redis.Options{
			Addr: addr, Protocol: 2, MaxRetries: -1, ReadTimeout: patience, DialTimeout: patience,
			OnConnect: func(ctx context.Context, c *redis.Conn) error { return c.ReadOnly(ctx).Err() },
		})
		t.Cleanup(func() { _ = n.client.Close() })
		n.host, n.port, _ = net.SplitHostPort(addr)
		n.id = n.do("cluster", "myid")
		nodes = append(nodes, n)
	}
	return nodes
}

// startMixed starts real servers, and introduces an embedded node to the first of them.
func startMixed(t *testing.T, cfg realcluster.Config) (c *realcluster.Cluster, servers []*node, embedded *node) {
	cfg.ConfigLines = []string{"cluster-replica-validity-factor 0"}
	c = realcluster.Start(t, cfg)
	own := clustertest.Start(t, clustertest.Config{Masters: 1, Elect: true, Spares: 1, NodeTimeout: cfg.NodeTimeout})
	servers, embedded = connect(t, c.Kill, c.Addrs()), connect(t, own.Kill, own.Spares())[0]
	embedded.ok("config", "set", "cluster-replica-validity-factor", 0)
	for _, server := range servers {
		eventually(t, "gossip", func() bool {
			// Repeat MEET as long as the embedded node knows no other node. One MEET may not be enough, because the
			// handshake can time out.
			if embedded.says("cluster_known_nodes:1\r", "cluster", "info") {
				embedded.ok("cluster", "meet", servers[0].host, servers[0].port)
			}
			return server.says(embedded.id, "cluster", "nodes") && embedded.says(server.id, "cluster", "nodes")
		})
	}
	return c, servers, embedded
}

// do sends a command and returns the reply as text. An error is returned as "-" followed by its message.
func (n *node) do(args ...any) string {
	reply, err := n.client.Do(n.t.Context(), args...).Result()
	if err != nil {
		return "-" + err.Error()
	}
	return fmt.Sprint(reply)
}

func (n *node) ok(args ...any) {
	n.t.Helper()
	require.Equal(n.t, "OK", n.do(args...), "%v", args)
}

func (n *node) says(pattern string, args ...any) bool {
	return regexp.MustCompile(pattern).MatchString(n.do(args...))
}

func (n *node) await(pattern string, args ...any) {
	n.t.Helper()
	eventually(n.t, fmt.Sprintf("%s in %v at %s", pattern, args, n.addr), func() bool { return n.says(pattern, args...) })
}

func (n *node) isMaster() bool { return n.says(`^\[master`, "role") }

func (n *node) awaitServing() { n.t.Helper(); n.await("cluster_state:ok", "cluster", "info") }

// awaitFollowing waits until n has copied the data of the given master. It also waits until all observers list n
// as a replica of that master.
func (n *node) awaitFollowing(master *node, observers ...*node) {
	n.t.Helper()
	n.await(master.port+" connected", "role")
	for _, o := range observers {
		o.await(n.id+` \S+ slave `+master.id, "cluster", "nodes")
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for start := time.Now(); !holds(); time.Sleep(50 * time.Millisecond) {
		require.Less(t, time.Since(start), patience, "waiting for %s", what)
	}
}

func setNodeTimeout(d time.Duration, nodes ...*node) {
	for _, n := range nodes {
		n.ok("config", "set", "cluster-node-timeout", d.Milliseconds())
	}
}

// killAndElect kills a master, and waits until the voters have elected its replica.
func killAndElect(master, replica *node, voters ...*node) {
	master.t.Helper()
	master.kill()
	survivors := append([]*node{replica}, voters...)
	setNodeTimeout(quickTimeout, survivors...)
	eventually(master.t, "the election", replica.isMaster)
	for _, n := range survivors {
		n.awaitServing()
	}
	setNodeTimeout(calmTimeout, survivors...)
}
