package survey

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
)

// This file chooses the advice that fits the state of a node. The choice decides only the order of the steps: each text of
// package advice keeps the copies first, so a wrong guess loses nothing.

// Holders returns those of the nodes that have keys.
func Holders(nodes ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return n.Info.Keys() == 0 })
}

// AdviseSilent says what to do about a node that does not answer.
func (c *Cluster) AdviseSilent(n *Node) string {
	replicas := c.Replicas(n)
	holders := Holders(replicas...)
	switch {
	case len(c.SlotsOf(n)) == 0 && len(holders) == 0:
		return n.AdviseStart()
	case n.Loading():
		return advice.Loading(holders)
	case !c.Failed(n): // a takeover would lose the writes of a master that still works
		return advice.AwaitVerdict
	case len(replicas) == 0:
		return advice.StartAlone(len(c.ShardOf(n)) > 1)
	}
	addressTaken := c.Flagged(n, "noaddr") > 0
	foreign := func(r *Node) bool { return addressTaken && r.Info.Synced() }
	if current := slices.DeleteFunc(slices.Clone(holders), func(r *Node) bool { return foreign(r) || !r.seemsCurrent() }); len(current) > 0 {
		successor := furthest(current)
		return c.AdviseReplace(successor, !c.CanElect(successor))
	}
	successor := furthest(replicas)
	if slices.ContainsFunc(replicas, foreign) {
		return advice.StartElsewhere(holders, successor, !c.CanElect(successor))
	}
	return advice.StartOrReplace(holders, successor, !c.CanElect(successor))
}

// AdviseReplace says how the replica takes over from its master, which need not be known.
func (c *Cluster) AdviseReplace(replica *Node, takeover bool) string {
	start := advice.StartReplaced
	if slices.ContainsFunc(c.Nodes, func(n *Node) bool { return slices.Contains(slices.Collect(maps.Values(n.Migrating)), replica.MasterID) }) {
		start = advice.StartReplacedTarget // with its open slots, it could take its former slots back
	}
	holders := Holders(c.Where(func(n *Node) bool { return n.Up() && n.MasterID == replica.MasterID })...)
	return advice.Replace(holders, replica, takeover, start)
}

// AdviseStart says how a node that does not answer, and serves no slots, can return.
func (n *Node) AdviseStart() string {
	timeout, ok := errors.AsType[net.Error](n.Err)
	if (ok && timeout.Timeout()) || errno.Is(n.Err, syscall.EHOSTUNREACH) || errno.Is(n.Err, syscall.ENETUNREACH) {
		return advice.ReachNode
	}
	return advice.StartNode
}

// furthest returns the replica that has received most of the replication stream.
func furthest(replicas []*Node) *Node {
	return slices.MaxFunc(replicas, func(a, b *Node) int { return cmp.Compare(a.Info.Offset(), b.Info.Offset()) })
}

// seemsCurrent reports whether the replica n is probably a better copy than the files of its dead master.
//
// It is not if it has heard from the master on the cluster bus after it lost its replication link, or if it has had no link
// since its own start. Nor is it if it may have dropped commands, and the nodes have append-only files, which contain them.
func (n *Node) seemsCurrent() bool {
	down, master := n.Info.Int("master_link_down_since_seconds"), n.View[n.MasterID]
	if down < 0 || master == nil || (n.Info.MayHaveDropped() && n.Info["aof_enabled"] == "1") {
		return false
	}
	// Both times come from the clock of n. The server counts `down` in whole seconds.
	return master.LastPong/1e3 <= n.Info.Int("server_time_usec")/1e6-down+1
}

// CanElect reports whether the cluster may be able to elect the replica. It must know the replica's master.
func (c *Cluster) CanElect(replica *Node) bool {
	master := c.ByID[replica.MasterID]
	voters, alive := c.voters()
	others := len(alive)
	if slices.Contains(alive, master) {
		others--
	}
	return (len(master.Slots) > 0 || replica.Info.ElectsWithoutSlots()) && others > voters/2
}

// findVoters returns the number of masters with slots, and those of them that have not failed.
func (c *Cluster) findVoters() (all int, alive []*Node) {
	voters := c.Where(func(n *Node) bool { return n.IsMaster() && len(n.Slots) > 0 })
	all = len(voters)
	return all, slices.DeleteFunc(voters, c.Failed)
}

// CutOff returns the running nodes that drop their keys as soon as they reach the other nodes again. Each can have the only copy
// of some keys: a replica if its master has lost them, and a replaced master if clients have written to it.
func (c *Cluster) CutOff() []*Node {
	return Holders(c.Where(func(n *Node) bool { return n.Up() && (c.cannotConnect(n) || c.isDeposed(n)) })...)
}

// isDeposed reports whether the cluster has replaced the master n, which has not heard of that.
func (c *Cluster) isDeposed(n *Node) bool {
	return len(n.Slots) > 0 && c.Owner[n.Slots[0].First] != n && n.Info["loading"] != "1" && c.Failed(n)
}

// reconnectSeconds is the time after which a replica without a link needs help. It tries to connect once a second, and the
// servers count whole seconds.
const reconnectSeconds = 3

// cannotConnect reports whether n is a replica that has had the time to connect to its running master, and has not.
// Behind a firewall, it takes its old link for working until repl-timeout.
func (c *Cluster) cannotConnect(n *Node) bool {
	master := c.ByID[n.MasterID]
	if !master.Up() || master.Info["loading"] == "1" || (n.Info.Synced() && n.Info["master_replid"] == master.Info["master_replid"]) {
		return false
	}
	allConnected := master.Info.Int("connected_slaves") >= int64(len(c.ShardOf(master))-1)
	return !allConnected && min(n.secondsWithoutMaster(), master.Info.Int("uptime_in_seconds")) >= reconnectSeconds
}

// secondsWithoutMaster returns how long the replica n has got nothing from its master, as far as it knows.
func (n *Node) secondsWithoutMaster() int64 {
	if down := n.Info.Int("master_link_down_since_seconds"); down >= 0 {
		return max(down, n.Info.Int("master_last_io_seconds_ago"))
	}
	return n.Info.Int("uptime_in_seconds")
}

// AdviseLink says what to do about the replica n, which lacks the data of its master. It names no repair while the replica
// can still connect by itself, as after each restart.
func (c *Cluster) AdviseLink(n *Node) string {
	const wait = "wait for the synchronization"
	switch master := c.ByID[n.MasterID]; {
	case !master.Up():
		return "follow the remedy for its master"
	case n.Info.Keys() == 0:
		return wait + ", or " + advice.CheckLogin
	case master.Info["loading"] == "1":
		return advice.Loading([]*Node{n})
	case c.cannotConnect(n):
		return advice.Keep([]*Node{n}, advice.Reconnect)
	case n.hasOutlived(master):
		return advice.Rescue(n)
	}
	return wait + ", and look again in a few seconds"
}

// MayOutlive reports whether the replica n may have keys that its master has lost, as far as their link shows.
func (c *Cluster) MayOutlive(n *Node) bool {
	master := c.ByID[n.MasterID]
	return c.cannotConnect(n) || (master.Up() && !n.Info.Synced() && n.hasOutlived(master))
}

// hasOutlived reports whether the master has restarted since the replica n lost it, and has lost keys. Keys that can have
// expired meanwhile count only if the master has none at all.
func (n *Node) hasOutlived(master *Node) bool {
	restarted := master.Info.Int("uptime_in_seconds") <= n.secondsWithoutMaster()+1 // the servers count whole seconds
	return restarted && (master.Info.Keys() == 0 || master.Info.persistentKeys() < n.Info.persistentKeys())
}

// Includes reports whether the replica n seems to have all data of another replica of its master.
func (n *Node) Includes(other *Node) bool {
	sameStream := n.Info["master_replid"] == other.Info["master_replid"]
	return sameStream && n.Info.Offset() >= other.Info.Offset() && n.Info.Keys() >= other.Info.Keys()
}

// AdviseRestart precedes a step that restarts n with the way to keep its keys.
func (c *Cluster) AdviseRestart(n *Node, step string) string {
	if n.IsMaster() && n.Info.Keys() > 0 {
		return advice.BeforeRestart(len(c.Replicas(n)) > 0, step)
	}
	return advice.Keep(Holders(n), step)
}

// Remedy says how to close the gap.
func (g *Gap) Remedy() string {
	if !g.Master.Up() {
		return "follow the remedy for its master first, because the replica may be the best copy that is left"
	}
	var server string
	if g.Replica.Info.OlderThan(g.Master.Info) {
		server = g.Master.Info.Server()
	}
	steps := advice.Keep(Holders(g.Replica), advice.FullSync(server))
	if g.Surplus {
		return "it may have the only copy of lost keys, so " + steps + "; " + advice.Recover
	}
	return steps
}
