//go:build integration

package client_test

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// cluster is a test cluster with replicas. It counts the requests that each node has received.
type cluster struct {
	*harness.Cluster
	earlier map[string]int // request counts when c.forget was last called, by node address and command
}

const pollEvery = 5 * time.Millisecond

// embedded runs a test on an embedded cluster, in virtual time. The optional functions adjust the client's options.
func embedded(t *testing.T, cfg harness.Config, test func(c *cluster), change ...func(*slotmesh.Options)) {
	t.Helper()
	cfg.Embedded(t, func(c *harness.Cluster) { test(prepare(c, change...)) })
}

// real runs a test on real servers with one replica of each master.
func real(t *testing.T, test func(c *cluster), change ...func(*slotmesh.Options)) {
	t.Helper()
	oneReplica.Real(t, func(c *harness.Cluster) { test(prepare(c, change...)) })
}

var oneReplica = harness.Config{Replicas: 1}

// both runs a test on embedded and on real nodes, with one replica of each master.
func both(t *testing.T, test func(c *cluster)) {
	t.Helper()
	oneReplica.Run(t, func(c *harness.Cluster) { test(prepare(c)) })
}

// prepare writes keys on each master and waits until the replicas have them.
func prepare(h *harness.Cluster, change ...func(*slotmesh.Options)) *cluster {
	h.T.Helper()
	c := &cluster{Cluster: h}
	c.Client = c.connect(change...)
	for i := range c.Masters() {
		for n := range harness.KeysFilled {
			key := harness.KeyOn(i, strconv.Itoa(n))
			require.NoError(c.T, c.Client.Set(c.T.Context(), key, key, 0).Err())
		}
	}
	for _, addr := range c.Addrs()[len(c.Masters()):] {
		c.Eventually("the replica has the keys", func() bool {
			n, err := c.Do(c.T.Context(), addr, "dbsize")
			return err == nil && n.(int64) >= harness.KeysFilled
		})
	}
	c.forget()
	return c
}

func (c *cluster) connect(change ...func(*slotmesh.Options)) *slotmesh.Client {
	c.T.Helper()
	return c.Connect(append([]func(*slotmesh.Options){c.Direct}, change...)...)
}

// readingFrom returns a client option that sets Options.ReadFrom.
func readingFrom(from routing.ReadFrom) func(*slotmesh.Options) {
	return func(o *slotmesh.Options) { o.ReadFrom = from }
}

// get reads a key of the i-th shard and checks its value.
func (c *cluster) get(ctx context.Context, i int) error {
	key := harness.KeyOn(i, "0")
	got, err := c.Client.Get(ctx, key).Result()
	if err == nil && got != key {
		c.T.Errorf("GET %s: got %q", key, got)
	}
	return err
}

// reads makes n reads of a key in the i-th shard.
func (c *cluster) reads(ctx context.Context, i, n int) {
	c.T.Helper()
	for range n {
		require.NoError(c.T, c.get(ctx, i))
	}
}

// replicas returns the addresses of the nodes that were replicas of the i-th master at the start.
func (c *cluster) replicas(i int) (addrs []string) {
	n := len(c.Masters())
	for at := n + i; at < len(c.Addrs()); at += n {
		addrs = append(addrs, c.Addrs()[at])
	}
	return addrs
}

// forget resets the request counts that the method requestsTo returns.
func (c *cluster) forget() {
	c.earlier = make(map[string]int)
	for _, addr := range c.Addrs() {
		for name, n := range c.allRequests(addr) {
			c.earlier[addr+" "+name] = n
		}
	}
}

// requestsTo returns how often the node at addr has received a command since the last call of forget.
func (c *cluster) requestsTo(addr, name string) int {
	return c.allRequests(addr)[name] - c.earlier[addr+" "+name]
}

// requestsOf returns the result of requestsTo for each of several nodes.
func (c *cluster) requestsOf(addrs []string, name string) []int {
	n := make([]int, len(addrs))
	for i, addr := range addrs {
		n[i] = c.requestsTo(addr, name)
	}
	return n
}

// commandCalls matches a line of INFO commandstats.
var commandCalls = regexp.MustCompile(`cmdstat_(\w+):calls=(\d+)`)

// allRequests returns how often a node has received each command.
//   - An embedded node counts only its last 1000 commands.
//   - A real node counts the commands that it has run, including writes replicated from its master.
func (c *cluster) allRequests(addr string) map[string]int {
	c.T.Helper()
	counts := make(map[string]int)
	if c.Faults != nil {
		commands, err := c.Faults.Commands(addr)
		require.NoError(c.T, err)
		require.Less(c.T, len(commands), 1000, "%s remembers no more", addr)
		for _, c := range commands {
			counts[strings.ToLower(c.Args[0])]++
		}
		return counts
	}
	info, err := c.Do(context.Background(), addr, "info", "commandstats")
	require.NoError(c.T, err)
	for _, m := range commandCalls.FindAllStringSubmatch(info.(string), -1) {
		counts[m[1]], err = strconv.Atoi(m[2])
		require.NoError(c.T, err)
	}
	return counts
}

// A role says which nodes, masters or replicas, are expected to receive a command.
type role string

const (
	byMasters  role = "masters"
	byReplicas role = "replicas"
)

// requireOnly checks that only nodes of the given role have received the command.
func (c *cluster) requireOnly(by role, name string) {
	c.T.Helper()
	n := len(c.Masters())
	masters, replicas := 0, 0
	for i, asked := range c.requestsOf(c.Addrs(), name) {
		if i < n {
			masters += asked
		} else {
			replicas += asked
		}
	}
	if by == byMasters {
		require.Zero(c.T, replicas, "%s at replicas", name)
		require.Positive(c.T, masters, "%s at masters", name)
	} else {
		require.Zero(c.T, masters, "%s at masters", name)
		require.Positive(c.T, replicas, "%s at replicas", name)
	}
}
