package slotscan

import (
	"context"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/shared/slotbits"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A pass is one run of SCAN over a master, from cursor 0 to cursor 0. It does not change after it has begun.
//
// SCAN returns every key that stays on the node all the time. So a pass has read a slot if the master had all keys of
// the slot before and after it, and is still the same server with the same config epoch. The epoch shows a slot that
// has left and come back, because a master takes a new epoch when it gets a slot from one with a greater epoch.
type pass struct {
	addr     string
	via      string // see view.via
	identity identity
	slots    slotbits.Set // the slots that the pass is to read
	assumed  bool         // see view.assumed
	plain    bool         // see view.plain
	replica  bool         // see view.replica
}

func newPass(master *view, todo *slotbits.Set) *pass {
	whole := master.whole()
	return &pass{
		addr: master.addr, via: master.via, identity: master.identity, slots: todo.And(&whole),
		assumed: master.assumed, plain: master.plain, replica: master.replica,
	}
}

// route returns a slot that leads to the master of the pass. Requests go by slot and not by address, so that they do not
// wait for a master that was replaced.
func (p *pass) route(m *slotmap.Map) uint16 {
	for slot := range p.slots.All() {
		if m.Master(slot) == p.addr {
			return slot
		}
	}
	return p.slots.First()
}

// worthAPass reports whether SCAN is the best way to read some slots of a master. It is not if it would mostly read other keys.
func worthAPass(slots, owned *slotbits.Set) bool { return 2*slots.Len() > owned.Len() }

// An opening is the first SCAN of a pass. It shares a round trip with the views before and after it, so a master with few keys
// costs only that one.
type opening struct {
	scan  decode.ScanCmd
	nodes *redis.StringCmd // the CLUSTER NODES behind it; nil for a plain server
}

// newOpening returns nil unless the slot map suggests that the next step is a pass.
func (c *call) newOpening(ctx context.Context, n int) *opening {
	m := c.SlotMap()
	var owned slotbits.Set
	if shard := m.Shard(c.todo.First()); shard != nil {
		owned.AddRanges(shard.Ranges...)
	}
	if left := c.todo.And(&owned); !worthAPass(&left, &owned) {
		return nil
	}
	o := &opening{scan: c.filter.Command(ctx, 0, n)}
	if !isPlain(m) {
		o.nodes = newNodesCmd(ctx)
	}
	return o
}

func (o *opening) cmds() []redis.Cmder {
	switch {
	case o == nil:
		return nil
	case o.nodes == nil:
		return []redis.Cmder{o.scan}
	default:
		return []redis.Cmder{o.scan, o.nodes}
	}
}

// beginPass reads the first keys of the pass. `before` is the view in the request that has carried the opening.
func (c *call) beginPass(ctx context.Context, n int, first *opening, before *view) error {
	plain := before.plain || before.replica
	if first == nil || (before.assumed && !plain) { // such a view comes from a slot map that is newer than the opening
		return c.continuePass(ctx, n)
	}
	if err := first.scan.Err(); err != nil {
		return refusal{err}
	}
	if done := c.addScanned(first.scan, n); !done {
		return nil
	}
	if plain {
		return c.endPassAt(ctx, before) // one SCAN has read all keys, so no restart lies in the pass
	}
	if first.nodes != nil {
		if after, err := parseView(first.nodes.Val()); err == nil {
			after.addr, after.runID = before.addr, before.runID // a restart would have closed the connection
			return c.endPassAt(ctx, after)
		}
	}
	return c.endPass(ctx)
}

// continuePass sends one SCAN, and ends the pass if that was the last one.
func (c *call) continuePass(ctx context.Context, n int) error {
	p := c.pass
	cmd := c.filter.Command(ctx, c.cursor, n)
	request := Request{Slot: p.route(c.SlotMap()), Cmds: []redis.Cmder{cmd}, Prefer: p.addr}
	if err := c.run(ctx, &request); err != nil {
		return err
	}
	if request.Addr != p.addr || request.RunID != p.via { // the cursor means nothing to another node
		c.restart()
		return nil
	}
	if done := c.addScanned(cmd, n); !done {
		return nil
	}
	return c.endPass(ctx)
}

// addScanned adds the reply to a SCAN with the COUNT n to the page. It reports whether that was the last SCAN of the pass.
func (c *call) addScanned(cmd decode.ScanCmd, n int) (done bool) {
	p := c.pass
	keys, next := cmd.Val()
	c.page.Read += len(keys)
	if next != 0 {
		c.page.Read += max(0, n-len(keys)) // the node does not say how many keys did not match
	}
	if !p.assumed { // other slots are read at another time, so their keys would come twice
		keys = slices.DeleteFunc(keys, func(key string) bool { return !p.slots.Has(hashtag.Slot(key)) })
	}
	c.add(keys)
	c.cursor = next
	return next == 0
}

// endPass asks the master for its view, and ends the pass with that.
func (c *call) endPass(ctx context.Context) error {
	master, err := c.look(ctx, c.pass.route(c.SlotMap()), c.pass.addr)
	if err != nil {
		return err
	}
	return c.endPassAt(ctx, master)
}

// endPassAt notes which slots the pass has read, given the view after it. Then it reads the slots that the master is migrating.
func (c *call) endPassAt(ctx context.Context, master *view) error {
	p := c.pass
	whole := master.whole()
	read := p.slots.And(&whole)
	if master.addr != p.addr || master.identity != p.identity || read.Empty() {
		c.restart()
		return nil
	}
	c.pass, c.todo = nil, c.todo.Without(&read)
	moving := c.todo.And(&master.migrating)
	for slot := range moving.All() {
		if err := c.readSlot(ctx, slot); err != nil {
			return fmt.Errorf("reading slot %d, which is moving: %w", slot, err)
		}
	}
	return nil
}

// restart gives up the pass. Its slots stay unread.
func (c *call) restart() {
	c.pass, c.cursor = nil, 0
	c.restarts++
	c.bySlot = c.restarts >= bySlotAfter
}

// add adds keys to the page, which takes over the slice.
func (c *call) add(keys []string) {
	if len(c.page.Keys) == 0 {
		c.page.Keys = keys
	} else {
		c.page.Keys = append(c.page.Keys, keys...)
	}
}
