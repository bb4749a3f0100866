//go:build integration

package typedcheck

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// servers gives direct access to three masters and their replicas, so that tests can set up and inspect them without
// using the clients under test.
type servers struct {
	*realcluster.Cluster
	t                        *testing.T
	nodes, masters, replicas []*redis.Client
}

// keyOfMaster contains one key of each master.
var keyOfMaster = []string{"b", "c", "a"}

func startServers(t *testing.T) *servers {
	s := &servers{t: t, Cluster: realcluster.Start(t, realcluster.Config{Replicas: 1, ConfigLines: []string{
		"hz 100", "busy-reply-threshold 5", "slowlog-log-slower-than -1", "slowlog-max-len 1", "cluster-replica-no-failover yes",
	}})}
	for _, addr := range s.Addrs() {
		s.nodes = append(s.nodes, s.connect(addr))
	}
	s.masters, s.replicas = s.nodes[:3], s.nodes[3:]
	s.do(s.nodes, "config", "set", "cluster-node-timeout", 60_000) // a master that is busy with SAVE or a script must not be marked as failed
	return s
}

func (s *servers) connect(addr string) *redis.Client {
	node := redis.NewClient(&redis.Options{
		Addr: addr, Protocol: 2, ReadTimeout: time.Minute, MaxRetries: -1,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	s.t.Cleanup(func() { _ = node.Close() })
	return node
}

// reset clears the state left by earlier test cases, and returns a copy of s that is bound to t.
func (s servers) reset(t *testing.T) *servers {
	s.t = t
	s.atomically(s.masters, "flushall; function flush")
	s.awaitReplication()
	s.atomically(s.nodes, "script flush; acl deluser guest; acl log reset; slowlog reset; latency reset; "+
		"config set maxmemory-samples 5; config resetstat")
	return &s
}

// ask returns the reply of one node as text. It also works during the cleanup of a test.
func (s *servers) ask(node *redis.Client, args ...any) string {
	reply, err := node.Do(context.Background(), args...).Result()
	require.NoError(s.t, err, "%v", args)
	return fmt.Sprint(reply)
}

func (s *servers) do(nodes []*redis.Client, args ...any) {
	for _, node := range nodes {
		s.ask(node, args...)
	}
}

// atomically runs a transaction on each node. Semicolons separate the commands.
func (s *servers) atomically(nodes []*redis.Client, commands string) {
	for _, node := range nodes {
		tx := node.TxPipeline()
		for command := range strings.SplitSeq(commands, ";") {
			tx.Do(s.t.Context(), wordsOf(command)...)
		}
		_, err := tx.Exec(s.t.Context())
		require.NoError(s.t, err, commands)
	}
}

func wordsOf(command string) (words []any) {
	for word := range strings.FieldsSeq(command) {
		words = append(words, word)
	}
	return words
}

func (s *servers) await(what string, holds func() bool) {
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
		require.True(s.t, time.Now().Before(end), "waiting until %s", what)
	}
}

// number returns the value of a numeric field in the node's reply to INFO.
func (s *servers) number(node *redis.Client, section, field string) int {
	_, rest, _ := strings.Cut(s.ask(node, "info", section), "\n"+field+":")
	text, _, _ := strings.Cut(rest, "\r")
	n, err := strconv.Atoi(text)
	require.NoError(s.t, err, field)
	return n
}

func (s *servers) awaitReplication() {
	for i, master := range s.masters {
		if s.isBusy(master) {
			continue
		}
		offset := s.number(master, "replication", "master_repl_offset")
		s.await("the replica has all writes", func() bool { return s.number(s.replicas[i], "replication", "slave_repl_offset") >= offset })
	}
}

func (s *servers) isBusy(node *redis.Client) bool {
	return redis.HasErrorPrefix(node.Ping(context.Background()).Err(), "BUSY")
}

// where calls the function `holds` for each node. It returns a summary of the nodes for which the result
// was true, such as "no node" or "one node".
func (s *servers) where(holds func(*servers, *redis.Client) bool) string {
	var found []int
	for i, node := range s.nodes {
		if holds(s, node) {
			found = append(found, i)
		}
	}
	switch {
	case len(found) == 0:
		return "no node"
	case len(found) == 1:
		return "one node"
	case len(found) == 2 && found[1] == found[0]+len(s.masters):
		return "one shard"
	case len(found) == len(s.nodes):
		return "all nodes"
	case slices.Equal(found, []int{0, 1, 2}):
		return "all masters"
	}
	return fmt.Sprint("the nodes ", found)
}

// replies returns a function that reports whether a node answers command with exactly the given reply.
func replies(command, reply string) func(*servers, *redis.Client) bool {
	return func(s *servers, node *redis.Client) bool { return s.ask(node, wordsOf(command)...) == reply }
}

// mentions returns a function that sends the command to a node and reports whether the reply contains the text.
func mentions(command, text string) func(*servers, *redis.Client) bool {
	return func(s *servers, node *redis.Client) bool {
		return strings.Contains(s.ask(node, wordsOf(command)...), text)
	}
}

// ranOnce returns a function that reports whether a node has executed command exactly once.
func ranOnce(command string) func(*servers, *redis.Client) bool {
	return mentions("info commandstats", "cmdstat_"+command+":calls=1,")
}

// onAllNodes returns a setup function that runs the commands as a transaction on each node.
func onAllNodes(commands string) func(*servers) {
	return func(s *servers) { s.atomically(s.nodes, commands) }
}
