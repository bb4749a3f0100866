package routing

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A command for all nodes must also reach those that the slot map lacks: see deployment.Unlisted.

var errNodeFailed = errors.New("the node is down: repeat the command when it is back, or remove the node with CLUSTER FORGET")

// nodeOps has an op for each node that a command concerns. If a node cannot get the command, its op has an error from the start.
type nodeOps struct {
	addrs []string
	ops   []*operation
}

// add adds an op that sends a copy of cmd to n.
func (all *nodeOps) add(n *node.Node, cmd redis.Cmder, flags dispatch.Flags) {
	all.addrs = append(all.addrs, n.Addr)
	all.ops = append(all.ops, &operation{Cmd: cmd.Clone(), Slot: AnySlot, Flags: flags, rare: &rareState{only: n}})
}

func (all *nodeOps) addMissed(addr string, why error) {
	all.addrs, all.ops = append(all.addrs, addr), append(all.ops, &operation{Err: why, Outcome: NotExecuted})
}

func (all *nodeOps) addAll(more nodeOps) {
	all.addrs, all.ops = append(all.addrs, more.addrs...), append(all.ops, more.ops...)
}

// sendable returns the ops that have no error.
func (all *nodeOps) sendable() []*operation {
	return slices.DeleteFunc(slices.Clone(all.ops), func(op *operation) bool { return op.Err != nil })
}

// unlistedOps returns the ops for the nodes that `slots` lacks, except for those in `done`, which have run the command.
func (r *Router) unlistedOps(ctx context.Context, cmd redis.Cmder, info *command.Info, flags dispatch.Flags, slots *slotmap.Map, done []string) (all nodeOps) {
	first := ""
	if len(done) > 0 {
		first = done[0]
	}
	unlisted, err := r.servers.Unlisted(ctx, slots, first)
	if err != nil {
		all.addMissed("other nodes", err)
	}
	for _, u := range unlisted {
		switch {
		case slices.Contains(done, u.Addr), u.Replica && runsOnMasters(info):
		case !u.Failed:
			if n := r.servers.Nodes.Follow(u.Addr); n != nil {
				all.add(n, cmd, flags)
			} else {
				all.addMissed(u.Addr, ErrClosed)
			}
		case u.HasKeys || changesSettings(info, cmd.Args()):
			all.addMissed(u.Addr, errNodeFailed)
		}
	}
	return all
}

// changesSettings reports whether a node that misses the command keeps other users or settings than the rest of the cluster.
func changesSettings(info *command.Info, args []any) bool {
	container, sub, _ := strings.Cut(info.Name, "|")
	isSetting := container == "acl" || container == "config" || container == "ft.config"
	return isSetting && sub != "log" && sub != "resetstat" && !command.OnlyReads(info, args)
}

// concernsUnlistedMasters is false for the commands about code that a master without slots need not have, because it gets that code
// with its first call. It is also false for those that must work while a master is busy, and so cannot list the nodes.
func concernsUnlistedMasters(info *command.Info) bool {
	switch info.Name {
	case "script|load", "script|exists", "script|show", "function|list", "function|dump", "script|kill", "function|kill":
		return false
	}
	return true
}
