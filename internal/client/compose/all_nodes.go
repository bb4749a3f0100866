package compose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/slotscan"
	"github.com/slotmesh/slotmesh/slotmap"
)

// errNotCombined returns the error for a command whose reply differs from node to node.
func errNotCombined(info *command.Info) error {
	return fmt.Errorf("%w: the replies of several nodes to %s cannot be combined: use ForEachMaster, or the client that MasterForKey returns",
		command.ErrUnsupported, command.Spaced(info.Name))
}

// masterRequests holds one request per master, for a command such as FLUSHALL. A request is not sent to a fixed
// address. It is routed like a command with a key, using one of the master's slots. So if a replica replaces the
// master, the request reaches the new master.
type masterRequests struct {
	cmd          redis.Cmder
	info         *command.Info
	flags        dispatch.Flags
	nodeRequests          // first those of the masters that have slots
	slots        []uint16 // for each of these masters, one of its slots; used to route the request

	before *slotmap.Map // the slot map when the requests were created
}

// OnMasters plans a command that concerns all masters. The plan has no requests if no master serves a slot.
func (c *Commands) OnMasters(ctx context.Context, cmd redis.Cmder, info *command.Info, flags dispatch.Flags) (Plan, error) {
	if !RunsOnMasters(info) {
		return Plan{}, errNotCombined(info)
	}
	c.servers.RefreshOldMap(ctx)
	if !CanCombine(cmd, info.Response) {
		return Plan{}, errNotCombined(info)
	}
	if info.Name == "script|kill" || info.Name == "function|kill" {
		c.servers.Topology.AdmitBusyNodes()
	}
	m := newMasterRequests(c.servers.SlotMap(), cmd, info, flags)
	return Plan{Requests: m.requests, Finish: func() error {
		err := c.finishOnMasters(ctx, m)
		cmd.SetErr(err)
		return err
	}}, nil
}

// PingMasters sends cmd, a PING, to each master that serves a slot. The error names those that have not replied.
func (c *Commands) PingMasters(ctx context.Context, cmd redis.Cmder, ping *command.Info, flags dispatch.Flags) (hasMasters bool, err error) {
	all := *ping
	all.Request, all.Response = command.AllShards, command.AllSucceeded
	m := newMasterRequests(c.servers.SlotMap(), cmd, &all, flags)
	if len(m.requests) == 0 {
		return false, nil
	}
	_ = c.router.Run(ctx, m.requests...)
	return true, c.errOfMasters(m, c.servers.SlotMap())
}

// newMasterRequests returns a request for each master of the slot map.
func newMasterRequests(slots *slotmap.Map, cmd redis.Cmder, info *command.Info, flags dispatch.Flags) *masterRequests {
	m := &masterRequests{cmd: cmd, info: info, flags: flags, before: slots}
	for _, shard := range m.before.Shards() {
		if len(shard.Ranges) > 0 {
			m.addrs = append(m.addrs, shard.Master.Addr)
			m.slots = append(m.slots, shard.Ranges[0].First)
			m.requests = append(m.requests, &Request{Cmd: cmd.Clone(), Slot: int(shard.Ranges[0].First), Flags: flags, Locates: true})
		}
	}
	return m
}

// finishOnMasters follows the requests of m. It runs the command on the other nodes that it concerns, and stores the combined reply.
func (c *Commands) finishOnMasters(ctx context.Context, m *masterRequests) error {
	// One master is enough. For example, FUNCTION DELETE fails on a master that never had the library, while the others delete it.
	if i := slices.IndexFunc(m.requests, func(q *Request) bool { return q.Err == nil }); i >= 0 {
		c.loaded.Note(m.info.Name, m.requests[i].Cmd)
	}
	c.runOnUnlistedMasters(ctx, m)
	hasRun := m.info.Request == command.AllNodes && c.runOnReplicas(ctx, m.cmd)
	switch err := c.errOfMasters(m, c.servers.SlotMap()); {
	case err != nil && hasRun && c.router.Classify(err).Outcome == NotExecuted:
		return c.router.PartlyRun(err)
	case err != nil:
		return err
	case m.info.Name == "keys" && c.slotsMove(ctx, m):
		return c.listKeysAgain(ctx, m)
	}
	return c.combineReplies(m.cmd, m.info, m.requests)
}

// runOnUnlistedMasters adds the masters that the slot map lacks to m. They come last, because keys move to them.
func (c *Commands) runOnUnlistedMasters(ctx context.Context, m *masterRequests) {
	var done []string
	for _, q := range m.requests {
		if q.Err == nil {
			done = append(done, q.Addr)
		}
	}
	if len(done) == 0 || !concernsUnlistedMasters(m.info) {
		return
	}
	others := c.unlistedRequests(ctx, m.cmd, m.info, m.flags, m.before, done)
	if requests := others.sendable(); len(requests) > 0 {
		_ = c.router.Run(ctx, requests...)
	}
	for i, q := range others.requests {
		// A master that has joined later lacks the libraries, until a call needs one.
		if !redis.HasErrorPrefix(q.Err, "Library not found") {
			m.addrs, m.requests = append(m.addrs, others.addrs[i]), append(m.requests, q)
		}
	}
}

// slotsMove reports whether a master says that one of its slots is moving, or has moved since m was created.
func (c *Commands) slotsMove(ctx context.Context, m *masterRequests) bool {
	if len(m.requests) == 1 {
		return false
	}
	views := make([]*Request, len(m.slots))
	for i, slot := range m.slots {
		views[i] = &Request{Cmd: redis.NewStringCmd(ctx, "cluster", "nodes"), Slot: int(slot), Flags: dispatch.Repeatable}
	}
	_ = c.router.Run(ctx, views...)
	for i, view := range views {
		if view.Err != nil && !c.router.Classify(view.Err).Final {
			return true
		}
		if view.Err == nil && slotscan.HasChanged(view.Cmd.(*redis.StringCmd).Val(), m.before.Shard(m.slots[i]).Ranges) {
			return true
		}
	}
	return false
}

// listKeysAgain repeats KEYS, and merges all replies. The first run has missed a key that moved after its new master had replied, and
// before its old master did.
func (c *Commands) listKeysAgain(ctx context.Context, first *masterRequests) error {
	merged := *first.info
	merged.Response = command.AggLogicalOr
	again := newMasterRequests(c.servers.SlotMap(), first.cmd, &merged, first.flags)
	_ = c.router.Run(ctx, again.requests...)
	c.runOnUnlistedMasters(ctx, again)
	if err := c.errOfMasters(again, c.servers.SlotMap()); err != nil {
		return err
	}
	return c.combineReplies(first.cmd, &merged, slices.Concat(first.requests, again.requests))
}

// RunsOnMasters reports whether the result of a command depends on all masters, and on no replica. SCRIPT LOAD and
// SCRIPT FLUSH go to the replicas too, but must not fail whenever one is down: see runOnReplicas.
func RunsOnMasters(info *command.Info) bool {
	return info.Request == command.AllShards || info.Name == "script|load" || info.Name == "script|flush"
}

// errOfMasters returns the combined error of the masters' requests, or nil if the command has succeeded: see errOfNodes. `after` is the slot map
// after the requests.
func (c *Commands) errOfMasters(m *masterRequests, after *slotmap.Map) error {
	return c.errOfNodes(m.info, "masters", m.nodeRequests, func(i int) bool { return i < len(m.slots) && m.missed(i, after) })
}

// errOfNodes combines the errors of a command that was sent to several nodes.
//   - If enough nodes ran the command, it returns nil.
//   - If all nodes replied with the same error, it returns that error.
//   - In all other cases, it returns an error that names the failed nodes.
//
// The callback missed(i) reports whether requests[i] ran on the wrong node, which also counts as a failure.
func (c *Commands) errOfNodes(info *command.Info, kind string, all nodeRequests, missed func(i int) bool) error {
	addrs, requests := all.addrs, all.requests
	var failed []error
	texts := make(map[string]bool)
	outcome := requests[0].Outcome
	for i, q := range requests {
		if q.Outcome != requests[0].Outcome {
			outcome = Unknown
		}
		switch {
		case q.Err != nil:
			texts[c.router.Classify(q.Err).Text] = true
			failed = append(failed, fmt.Errorf("%s: %w", addrs[i], q.Err))
		case missed(i):
			outcome = Unknown
			failed = append(failed, fmt.Errorf("%s: its slots moved to %s before it ran the command", addrs[i], q.Addr))
		}
	}
	switch {
	case len(failed) == 0, info.Response == command.OneSucceeded && len(failed) < len(requests):
		return nil
	case len(failed) == len(requests) && len(texts) == 1 && isReply(requests[0].Err):
		return requests[0].Err
	}
	return c.router.Fail(command.Spaced(info.Name), outcome, fmt.Errorf("%d of %d %s failed: %w", len(failed), len(requests), kind, errors.Join(failed...)))
}

// missed reports whether the request for master i ran on the wrong shard. The router routes each request
// by one slot of the request's master. If that slot migrates to another shard, the request follows the slot, and
// master i never runs the command.
//
// After a failover, the result is false, because the new master belongs to the same shard.
func (m *masterRequests) missed(i int, after *slotmap.Map) bool {
	ranAt := m.requests[i].Addr
	if ranAt == m.addrs[i] {
		return false
	}
	if slices.Contains(m.addrs, ranAt) {
		return true
	}
	// The request ran on a node that was not one of the original masters. That is a miss if the node has just joined
	// the cluster and master i still serves slots. The new node is then the master of a new shard, not a replacement
	// for master i.
	isNew := !slices.ContainsFunc(m.before.Nodes(), func(n slotmap.Node) bool { return n.Addr == ranAt })
	return isNew && slices.ContainsFunc(after.Shards(), func(shard slotmap.Shard) bool {
		return shard.Master.Addr == m.addrs[i] && len(shard.Ranges) > 0
	})
}

// OnAllNodes runs a command on all masters and replicas, and stores the combined reply in cmd. See also Marks.SkipsReplicas.
func (c *Commands) OnAllNodes(ctx context.Context, cmd redis.Cmder, info *command.Info) error {
	c.servers.RefreshOldMap(ctx)
	snap, flags := c.servers.Snapshot(), dispatch.FlagsOf(info.Flags)&^dispatch.FromReplica
	if command.OnlyReads(info, cmd.Args()) {
		ctx, flags = withBudget(ctx), flags|dispatch.Repeatable
	}
	nodes := snap.Nodes
	if marks.Of(ctx).SkipsReplicas {
		nodes = snap.Masters
	}
	var all nodeRequests
	for _, n := range nodes {
		all.add(n, cmd, flags)
	}
	// Ask first, because the command may pause the nodes, or take this user's permissions away.
	all.addAll(c.unlistedRequests(ctx, cmd, info, flags, snap.Slots, nil))
	if flags&dispatch.Repeatable != 0 {
		all = c.queryNodes(ctx, all, len(snap.Masters), info.Response == command.AllEqual)
	} else {
		_ = c.router.Run(ctx, all.sendable()...)
	}
	if err := c.errOfNodes(info, "nodes", all, func(int) bool { return false }); err != nil {
		return err
	}
	return c.combineReplies(cmd, info, all.requests)
}

// replicaRetryTime is how long a query retries at a replica: enough to replace a broken connection, but not to wait for the node.
const replicaRetryTime = 100 * time.Millisecond

// queryNodes runs a command that only reads. The first requests are those of the masters with slots. It returns the requests that count, which
// leaves out another node that is down: that has no clients, subscribers or logs.
//
// If all nodes must give the `same` reply, the result is complete without the other nodes. Then queryNodes also leaves out those that
// fail in other ways, or take replicaReplyPatience longer than the masters.
func (c *Commands) queryNodes(ctx context.Context, all nodeRequests, masters int, same bool) (counted nodeRequests) {
	rest := nodeRequests{all.addrs[masters:], all.requests[masters:]}
	brief, cancel := context.WithCancel(marks.With(ctx, func(m *marks.Marks) { m.MaxWait = replicaRetryTime }))
	defer cancel()
	var others sync.WaitGroup
	if requests := rest.sendable(); len(requests) > 0 {
		others.Go(func() { _ = c.router.Run(brief, requests...) })
	}
	_ = c.router.Run(ctx, all.requests[:masters]...)
	if same {
		defer time.AfterFunc(replicaReplyPatience, cancel).Stop()
	}
	others.Wait()
	for i, q := range all.requests {
		unanswered := i >= masters && q.Err != nil && (!isReply(q.Err) || c.router.Classify(q.Err).SafeToRetry)
		if !unanswered || !(same || deployment.IsDown(ctx, q.Node)) {
			counted.addrs, counted.requests = append(counted.addrs, all.addrs[i]), append(counted.requests, q)
		}
	}
	return counted
}

// combineReplies stores the combined reply of the successful requests in cmd.
func (c *Commands) combineReplies(cmd redis.Cmder, info *command.Info, requests []*Request) error {
	parts := make([]redis.Cmder, 0, len(requests))
	for _, q := range requests {
		if q.Err == nil {
			parts = append(parts, q.Cmd)
		}
	}
	if err := combineReplies(cmd, parts, info.Response); err != nil {
		return c.router.Fail(command.Spaced(info.Name), Done, err)
	}
	return nil
}

// replicaReplyPatience limits how long SCRIPT LOAD, SCRIPT FLUSH and queries for all nodes wait for replicas.
const replicaReplyPatience = time.Second

// runOnReplicas sends a copy of cmd to each replica, and reports whether it may have run on any. A replica that misses a script gets it
// when a command needs it, so it must not make SCRIPT LOAD fail.
func (c *Commands) runOnReplicas(ctx context.Context, cmd redis.Cmder) bool {
	snap := c.servers.Snapshot()
	var requests []*Request
	for _, n := range snap.Nodes[len(snap.Masters):] {
		if n.IsUp() {
			requests = append(requests, &Request{Cmd: cmd.Clone(), Slot: command.AnySlot, Node: n, Flags: dispatch.Repeatable, Once: true})
		}
	}
	if len(requests) > 0 {
		ctx, cancel := context.WithTimeout(ctx, replicaReplyPatience)
		defer cancel()
		_ = c.router.Run(ctx, requests...)
	}
	return slices.ContainsFunc(requests, func(q *Request) bool { return q.Outcome != NotExecuted })
}

// A command for all nodes must also reach those that the slot map lacks: see deployment.Unlisted.

var errNodeFailed = errors.New("the node is down: repeat the command when it is back, or remove the node with CLUSTER FORGET")

// nodeRequests has a request for each node that a command concerns. If a node cannot get the command, its request has an error from the start.
type nodeRequests struct {
	addrs    []string
	requests []*Request
}

// add adds a request that sends a copy of cmd to n.
func (all *nodeRequests) add(n *node.Node, cmd redis.Cmder, flags dispatch.Flags) {
	all.addrs = append(all.addrs, n.Addr)
	all.requests = append(all.requests, &Request{Cmd: cmd.Clone(), Slot: command.AnySlot, Node: n, Flags: flags})
}

func (all *nodeRequests) addMissed(addr string, why error) {
	all.addrs, all.requests = append(all.addrs, addr), append(all.requests, &Request{Err: why, Outcome: NotExecuted})
}

func (all *nodeRequests) addAll(more nodeRequests) {
	all.addrs, all.requests = append(all.addrs, more.addrs...), append(all.requests, more.requests...)
}

// sendable returns the requests that have no error.
func (all *nodeRequests) sendable() []*Request {
	return slices.DeleteFunc(slices.Clone(all.requests), func(q *Request) bool { return q.Err != nil })
}

// unlistedRequests returns the requests for the nodes that `slots` lacks, except for those in `done`, which have run the command.
func (c *Commands) unlistedRequests(ctx context.Context, cmd redis.Cmder, info *command.Info, flags dispatch.Flags, slots *slotmap.Map, done []string) (all nodeRequests) {
	first := ""
	if len(done) > 0 {
		first = done[0]
	}
	unlisted, err := c.servers.Unlisted(ctx, slots, first)
	if err != nil {
		all.addMissed("other nodes", err)
	}
	skipsReplicas := marks.Of(ctx).SkipsReplicas
	for _, u := range unlisted {
		switch {
		case slices.Contains(done, u.Addr), u.Replica && (skipsReplicas || RunsOnMasters(info)):
		case !u.Failed:
			if n := c.servers.Nodes.Follow(u.Addr); n != nil {
				all.add(n, cmd, flags)
			} else {
				all.addMissed(u.Addr, redis.ErrClosed)
			}
		case u.HasKeys, changesSettings(info, cmd.Args()) && !skipsReplicas: // a master that was replaced returns as a replica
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
