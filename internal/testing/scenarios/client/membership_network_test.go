//go:build integration

package client_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A network routes connections to several embedded clusters. It can reassign an address from one node to another.
type network struct {
	t *testing.T

	mu          sync.Mutex
	hosts       map[string]host // keyed by address
	foreign     []slotmesh.ForeignNode
	newClusters []slotmesh.NewCluster
}

// A host is one node of a cluster.
type host struct {
	cluster *clustertest.Cluster
	addr    string
}

func newNetwork(t *testing.T) *network { return &network{t: t, hosts: make(map[string]host)} }

// start starts a cluster whose nodes use the ports from cfg.Port upward. If an earlier cluster has used these ports,
// new connections now reach the new nodes.
func (n *network) start(cfg clustertest.Config) *clustertest.Cluster {
	cfg.InMemory = true
	c := clustertest.Start(n.t, cfg)
	for _, addr := range c.Addrs() {
		n.give(addr, host{c, addr})
	}
	return c
}

// give assigns addr to the given host: new connections to addr go to that host.
func (n *network) give(addr string, to host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[addr] = to
}

func (n *network) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	n.mu.Lock()
	to := n.hosts[addr]
	n.mu.Unlock()
	return to.cluster.Dial(ctx, to.addr)
}

// connect returns a new client. The client's ForeignNode and NewCluster events are recorded in n.
func (n *network) connect(o slotmesh.Options) *slotmesh.Client {
	n.t.Helper()
	o.Dialer = n.dial
	o.Trace = &slotmesh.Trace{ForeignNode: appender(&n.mu, &n.foreign), NewCluster: appender(&n.mu, &n.newClusters)}
	client := harness.Connect(n.t, o)
	synctest.Wait() // the first load ends before all seeds have answered, so wait for the remaining queries
	return client
}

func appender[T any](mu *sync.Mutex, list *[]T) func(T) {
	return func(event T) {
		mu.Lock()
		defer mu.Unlock()
		*list = append(*list, event)
	}
}

func (n *network) events() ([]slotmesh.ForeignNode, []slotmesh.NewCluster) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.foreign), slices.Clone(n.newClusters)
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// refuse makes all nodes of c answer the commands with an error.
func refuse(c *clustertest.Cluster, text string, commands ...string) {
	for _, command := range commands {
		c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}, Count: -1, Kind: clustertest.Answer, Reply: "-" + text + "\r\n"})
	}
}

// requireOnlyHandshakes checks that no application command has reached the nodes of c.
func requireOnlyHandshakes(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, addr := range c.Addrs() {
		commands, err := c.Commands(addr)
		require.NoError(t, err)
		for _, command := range commands {
			require.Contains(t, []string{"hello", "client", "cluster", "readonly"}, strings.ToLower(command.Args[0]), "%s received %s", addr, command)
		}
	}
}
