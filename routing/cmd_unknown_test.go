package routing

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// infoOf returns a reply to COMMAND INFO for one command.
func infoOf(name string, firstKey int, flags ...string) string {
	var f strings.Builder
	for _, flag := range flags {
		f.WriteString("+" + flag + "\r\n")
	}
	return fmt.Sprintf("*1\r\n*6\r\n%s:-2\r\n~%d\r\n%s:%d\r\n:%d\r\n:1\r\n", bulk(name), len(flags), f.String(), firstKey, firstKey)
}

// commandInfoQueries returns the number of COMMAND INFO commands that the nodes have received.
func commandInfoQueries(cluster *scriptedCluster) (n int) {
	for _, node := range cluster.nodes {
		for _, c := range node.receivedCommands() {
			if c.name == "command" {
				n++
			}
		}
	}
	return n
}

// The client asks the cluster only once about an unknown command, even if many callers wait for the answer.
func TestUnknownCommandIsLearnedOnce(t *testing.T) {
	cluster := newCluster(t, 2)
	r := cluster.router(t)
	for _, n := range cluster.nodes {
		n.handle(func(c receivedCommand) string {
			if c.name == "command" {
				return infoOf("my.add", 2, "write")
			}
			return ":1\r\n"
		})
	}
	var callers sync.WaitGroup
	start := make(chan struct{})
	errs := make(chan error, 50)
	for range 50 {
		callers.Go(func() {
			<-start
			errs <- r.Process(context.Background(), newCmd("MY.Add", "opt", cluster.key(1)))
		})
	}
	close(start)
	callers.Wait()
	close(errs)
	for err := range errs {
		require.NoError(t, err)
	}
	require.Equal(t, 1, commandInfoQueries(cluster))
	served := 0
	for _, c := range cluster.nodes[1].receivedCommands() {
		if c.name == "my.add" {
			served++
		}
	}
	require.Equal(t, 50, served, "the key is the second argument")
}

// If a server refuses COMMAND INFO, the client does not ask again. It assumes that the first argument of the unknown
// command is the key.
func TestRefusedCommandInfoIsRemembered(t *testing.T) {
	for name, answer := range map[string]string{
		"acl":     errorReply("NOPERM User ada has no permissions to run the 'command|info' command"),
		"unknown": "*1\r\n*-1\r\n", "unknown in RESP3": "*1\r\n_\r\n",
		"old": errorReply("ERR unknown command 'COMMAND'"),
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newCluster(t, 2)
			r := cluster.router(t)
			for _, n := range cluster.nodes {
				n.handle(func(c receivedCommand) string {
					if c.name == "command" {
						return answer
					}
					return defaultReply
				})
			}
			for range 3 {
				require.NoError(t, r.Process(t.Context(), newCmd("my.set", cluster.key(1))))
			}
			require.Equal(t, 1, commandInfoQueries(cluster))
		})
	}
}

// The reply BUSY contains no information about the command, so the next call asks again.
func TestBusyReplyToCommandInfoIsNotRemembered(t *testing.T) {
	cluster := newCluster(t, 2)
	r := cluster.router(t)
	answer := errorReply(busy)
	for _, n := range cluster.nodes {
		n.handle(func(c receivedCommand) string {
			if c.name == "command" {
				return answer
			}
			return defaultReply
		})
	}
	_ = r.Process(t.Context(), newCmd("my.set", "opt", cluster.key(1)))
	answer = infoOf("my.set", 2, "write")
	require.NoError(t, r.Process(t.Context(), newCmd("my.set", "opt", cluster.key(1))))
	require.Contains(t, cluster.nodes[1].requests(), "my.set opt "+cluster.key(1), "COMMAND INFO names the position of the key")
}

// A learned command is one that the client knows only from COMMAND INFO. After a broken connection, such a command is
// sent again only if it is a read.
func TestLearnedCommandIsRepeatedOnlyIfItReads(t *testing.T) {
	for flag, want := range map[string]int{"write": 1, "readonly": 2} {
		cluster := newCluster(t, 1)
		r := cluster.router(t)
		dropped := false
		cluster.nodes[0].handle(func(c receivedCommand) string {
			switch {
			case c.name == "command":
				return infoOf("my.op", 1, flag)
			case !dropped:
				dropped = true
				return closeConnection
			}
			return defaultReply
		})
		err := r.Process(t.Context(), newCmd("my.op", cluster.key(0)))
		require.Equal(t, want == 2, err == nil, "%v", err)
		require.Len(t, cluster.nodes[0].requests(), 1+want)
	}
}

// If the caller that started the query gives up, the query continues, because other callers may wait for the answer.
func TestQueryForUnknownCommandOutlivesItsFirstCaller(t *testing.T) {
	cluster := newCluster(t, 1)
	r := cluster.router(t)
	arrived, release := make(chan struct{}), make(chan struct{})
	cluster.nodes[0].handle(func(c receivedCommand) string {
		if c.name == "command" {
			close(arrived)
			<-release
			return infoOf("my.op", 1, "write")
		}
		return defaultReply
	})
	ctx, cancel := context.WithCancel(t.Context())
	first, second := make(chan error, 1), make(chan error, 1)
	go func() { first <- r.Process(ctx, newCmd("my.op", cluster.key(0))) }()
	<-arrived
	cancel()
	err := <-first
	require.ErrorIs(t, err, context.Canceled)
	requireOutcome(t, NotExecuted, err)
	go func() { second <- r.Process(context.Background(), newCmd("my.op", cluster.key(0))) }()
	close(release)
	require.NoError(t, <-second)
}
