package compose

import (
	"cmp"
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/slotscan"
)

// newScanner returns a Scanner that reads the keys of the cluster through the router.
func (c *Commands) newScanner() *slotscan.Scanner {
	return &slotscan.Scanner{
		SlotMap: c.servers.SlotMap, RecentSlotMap: c.servers.RecentSlotMap, Refresh: c.servers.Refresh, Run: c.runScanRequests,
		Pipeline: func(ctx context.Context, cmds []redis.Cmder) error {
			atMasters := marks.With(ctx, func(m *marks.Marks) { m.ReadFrom, m.HasReadFrom = marks.ReadMaster, true })
			_ = c.router.ProcessPipeline(atMasters, cmds)
			return c.errorOtherThanRefusal(cmds)
		},
	}
}

// runScanRequests implements slotscan.Scanner.Run. The requests use dedicated connections, because their replies may be
// large. For an endpoint, see exchange.keepsToReadLane in package routing.
func (c *Commands) runScanRequests(ctx context.Context, requests ...*slotscan.Request) error {
	for len(requests) > 0 {
		var sent []*Request
		for _, q := range requests {
			each := Request{
				Slot: int(q.Slot), Flags: dispatch.Repeatable | dispatch.Exclusive, Prefers: func(addr string) bool { return addr == q.Prefer },
				Locates: true, Identifies: c.servers.Rules().KnownByRunID,
			}
			if q.Addr != "" {
				each.Node = c.servers.Nodes.Master(q.Addr)
				if each.Node == nil {
					return redis.ErrClosed
				}
			}
			if c.servers.Rules().MovingAddress {
				each.Flags = dispatch.Repeatable
			}
			for _, cmd := range q.Cmds {
				cmd.SetErr(nil)
				each.Cmd = cmd
				sent = append(sent, new(each))
			}
		}
		_ = c.router.Run(ctx, sent...)
		var again []*slotscan.Request
		for _, q := range requests {
			if err := c.errorOtherThanRefusal(q.Cmds); err != nil {
				return err
			}
			// If only some commands were sent again, they have run out of order. And the router chooses a node for each of them.
			first := sent[0]
			apart := func(one *Request) bool {
				return one.Attempts != first.Attempts || one.Addr != first.Addr || one.RunID != first.RunID
			}
			if slices.ContainsFunc(sent[:len(q.Cmds)], apart) {
				again = append(again, q)
			} else {
				q.Addr, q.RunID = first.Addr, first.RunID
			}
			sent = sent[len(q.Cmds):]
		}
		requests = again
	}
	return nil
}

// errorOtherThanRefusal returns the first error of cmds, except errors that say that a node does not know or permit the
// command.
func (c *Commands) errorOtherThanRefusal(cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil && !c.router.Classify(err).Final {
			return err
		}
	}
	return nil
}

// minScanCount is the least number of keys that SCAN reads, unless it reaches the end of the scan. Without slots, it is
// only the default: programs that were written for one server use COUNT as the size of the pages that they show.
const minScanCount = 500

// Scan returns one page of a scan over all keys of the cluster. A key that exists during the whole scan is returned at least once, even
// if slots move or masters fail meanwhile. A cursor never expires, and another client can continue the scan with it.
func (c *Commands) Scan(ctx context.Context, s slotscan.Args) (page slotscan.Page, err error) {
	iteration, _ := marks.Of(ctx).Iteration.(*slotscan.Iteration)
	if s.Count == 0 || (c.servers.Rules().Slots && iteration == nil) {
		s.Count = max(s.Count, minScanCount)
	}
	filter := slotscan.Filter{Match: s.Match, Type: s.Type}
	if iteration != nil {
		page, err = c.scanner.NextOf(ctx, iteration, s.Cursor, s.Count, filter)
	} else {
		page, err = c.scanner.Next(ctx, s.Cursor, s.Count, filter)
	}
	if err != nil {
		return slotscan.Page{}, err
	}
	if s.EmptyMatch {
		page.Keys = slices.DeleteFunc(page.Keys, func(key string) bool { return key != "" })
	}
	if page.Keys == nil {
		page.Keys = []string{}
	}
	return page, nil
}

// ScanKey plans an HSCAN, SSCAN or ZSCAN, whose cursor is valid at only one node.
func (c *Commands) ScanKey(ctx context.Context, cmd redis.Cmder, slot int, flags dispatch.Flags) Plan {
	scan, ok := c.keyCursors.Begin(ctx, cmd)
	if !ok {
		return Plan{}
	}
	one := &Request{Cmd: scan.Cmd, Slot: slot, Flags: flags, Restarted: scan.HasRestarted(), Locates: true, Identifies: true}
	one.Prefers = func(addr string) bool {
		if scan.HasBareCursor() {
			return !c.isReplica(addr)
		}
		if scan.IsAt(addr) || scan.IsAt(c.servers.Topology.ReportedRunID(addr)) {
			return true
		}
		// The Sentinels may not have seen a restart yet.
		return slices.ContainsFunc(c.servers.Nodes.All(), func(n *node.Node) bool {
			return n.Addr == addr && scan.IsAt(*cmp.Or(n.RunID.Load(), new("")))
		})
	}
	return Plan{Requests: []*Request{one}, Finish: func() error {
		err := one.Err
		if err == nil {
			// Without a run ID or a node ID, the name is the address. Clients that share a cursor must then use the same one.
			if err = scan.Finish(one.RunID, c.servers.NodeName(one.Addr), c.isReplica(one.Addr)); err != nil {
				err = c.router.Fail(command.CloneName(cmd.Name()), NotExecuted, err)
			}
		}
		cmd.SetErr(err)
		return err
	}}
}

// isReplica reports whether there are Sentinels, and addr is not their master.
func (c *Commands) isReplica(addr string) bool {
	return c.servers.Rules().ReplicasHaveAllKeys && addr != c.servers.SlotMap().Master(0)
}
