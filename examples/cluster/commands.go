package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

// commandTimeout limits how long a command waits for unresponsive nodes.
const commandTimeout = 10 * time.Second

// An action runs a command. The slice `words` holds the arguments that the user typed, in the order of the usage text.
type action func(ctx context.Context, c *clustertest.Cluster, words []string) error

// commands are the commands that the user can type.
var commands = []struct {
	name, usage, help string
	do                action
}{
	{"kill", "NODE", "crash the node: its connections break and its data is lost", onNode((*clustertest.Cluster).Kill)},
	{"restart", "NODE", "start it again, without data; a replica copies the data of its master", onNodeWithContext((*clustertest.Cluster).Restart)},
	{"pause", "NODE", "stop answering, but keep the connections open", onNode((*clustertest.Cluster).Pause)},
	{"resume", "NODE", "answer again after pause", onNode((*clustertest.Cluster).Resume)},
	{"promote", "NODE", "make this replica the master of its shard", onNodeWithContext((*clustertest.Cluster).Promote)},
	{"migrate", "SLOT NODE", "move a slot and its keys to this master", migrate},
	{"latency", "NODE DURATION", "delay its replies, for example by 20ms; 0 means no delay", latency},
	{"cut", "A B", "cut the network between two nodes, or between the clients and a node", onLink((*clustertest.Cluster).Cut)},
	{"heal", "A B", "repair what cut has cut", onLink((*clustertest.Cluster).Heal)},
}

// runLine runs the command on one input line. It returns the text to print: an error, the help text, or nothing.
// The effect of a command is printed separately, as an event of the cluster.
func runLine(ctx context.Context, c *clustertest.Cluster, line string) string {
	if len(line) >= maxLine {
		return "error: the line is too long: type one command on each line\n"
	}
	words := strings.Fields(line)
	if len(words) == 0 {
		return ""
	}
	name := strings.ToLower(words[0])
	if name == "help" {
		return help()
	}
	if err := runCommand(ctx, c, name, words[1:]); err != nil {
		return fmt.Sprintln("error:", err)
	}
	return ""
}

func runCommand(ctx context.Context, c *clustertest.Cluster, name string, words []string) error {
	for _, cmd := range commands {
		if cmd.name != name {
			continue
		}
		if len(words) != len(strings.Fields(cmd.usage)) {
			return fmt.Errorf("usage: %s %s", cmd.name, cmd.usage)
		}
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		return cmd.do(ctx, c, words)
	}
	return fmt.Errorf("unknown command %q: type help for a list", name)
}

func help() string {
	var text strings.Builder
	for _, cmd := range commands {
		fmt.Fprintf(&text, "  %-7s %-14s  %s\n", cmd.name, cmd.usage, cmd.help)
	}
	text.WriteString("\n  NODE, A and B are addresses or just ports. A or B may also be the word clients.\n")
	return text.String()
}

// nodeAddr returns the node address for a word that the user has typed. The word is a full address, or only a port.
func nodeAddr(word string) string {
	if _, err := strconv.Atoi(word); err == nil {
		return "127.0.0.1:" + word
	}
	return word
}

func onNode(do func(*clustertest.Cluster, string) error) action {
	return func(_ context.Context, c *clustertest.Cluster, words []string) error {
		return do(c, nodeAddr(words[0]))
	}
}

// onNodeWithContext is like onNode, for actions that may have to wait.
func onNodeWithContext(do func(*clustertest.Cluster, context.Context, string) error) action {
	return func(ctx context.Context, c *clustertest.Cluster, words []string) error {
		return do(c, ctx, nodeAddr(words[0]))
	}
}

func onLink(do func(c *clustertest.Cluster, a, b string) error) action {
	return func(_ context.Context, c *clustertest.Cluster, words []string) error {
		return do(c, nodeAddr(words[0]), nodeAddr(words[1]))
	}
}

func migrate(ctx context.Context, c *clustertest.Cluster, words []string) error {
	slot, err := strconv.ParseUint(words[0], 10, 16)
	if err != nil || slot >= hashtag.Slots {
		return fmt.Errorf("%s is not a slot: want 0 to %d", words[0], hashtag.Slots-1)
	}
	return c.Migrate(ctx, uint16(slot), nodeAddr(words[1]))
}

func latency(_ context.Context, c *clustertest.Cluster, words []string) error {
	d, err := time.ParseDuration(words[1])
	if err == nil && d < 0 {
		err = errors.New("the latency must not be negative")
	}
	if err != nil {
		return err
	}
	return c.Latency(nodeAddr(words[0]), d)
}
