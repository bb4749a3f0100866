//go:build integration

package harness

import (
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// MustDo runs a command on one node and returns the reply.
func (c *Cluster) MustDo(addr string, args ...any) any {
	c.T.Helper()
	reply, err := c.Do(c.Context(), addr, args...)
	require.NoError(c.T, err)
	return reply
}

// WaitReady waits until all nodes have the same view of the cluster. For embedded nodes it returns immediately.
func (c *Cluster) WaitReady() error {
	if real, ok := c.Nodes.(*realcluster.Cluster); ok {
		return real.WaitReady(c.Context())
	}
	return nil
}

// PauseNodes pauses nodes until the test ends or resume is called.
func (c *Cluster) PauseNodes(addrs ...string) (resume func()) {
	c.T.Helper()
	resume = func() {
		for _, addr := range addrs {
			_ = c.Resume(addr)
		}
	}
	c.T.Cleanup(resume)
	for _, addr := range addrs {
		require.NoError(c.T, c.Pause(addr))
	}
	return resume
}

// HasBlockedClient reports whether a client of the node is blocked in a command such as BLPOP.
func (c *Cluster) HasBlockedClient(addr string) bool {
	return !strings.Contains(c.MustDo(addr, "info", "clients").(string), "blocked_clients:0\r")
}

// These are error replies with which a node refuses to run a command. They must match the text of redis-server
// exactly.
//
// The client treats an error as a refusal only if the whole text matches. An error that is merely similar could come
// from a script, which means that the command did run.
const (
	TryAgain    = "TRYAGAIN Multiple keys request during rehashing of slot"
	Loading     = "LOADING Redis is loading the dataset in memory"
	ClusterDown = "CLUSTERDOWN The cluster is down"
	MasterDown  = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	Busy        = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	MaxClients  = "ERR max number of clients reached"
)

// AnswerErrors makes embedded nodes answer the next matching requests with the given errors, in order.
func (c *Cluster) AnswerErrors(match clustertest.Selector, errors ...string) {
	for _, text := range errors {
		c.Faults.Fault(clustertest.Fault{Match: match, Kind: clustertest.Answer, Reply: "-" + text + "\r\n"})
	}
}

// AnswerAll makes embedded nodes answer each matching request with an error, until the test removes
// the returned fault.
func (c *Cluster) AnswerAll(match clustertest.Selector, text string) *clustertest.ActiveFault {
	return c.Faults.Fault(clustertest.Fault{Match: match, Count: -1, Kind: clustertest.Answer, Reply: "-" + text + "\r\n"})
}

// Requests returns all requests with the given text that embedded nodes have received, in order.
func (c *Cluster) Requests(text string) (all []clustertest.Command) {
	c.T.Helper()
	for _, addr := range c.Addrs() {
		commands, err := c.Faults.Commands(addr)
		require.NoError(c.T, err)
		for _, command := range commands {
			if strings.Contains(command.String(), text) {
				all = append(all, command)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b clustertest.Command) int { return a.At.Compare(b.At) })
	return all
}
