package clustertest

import (
	"context"
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode"
)

// migrateTimeout is the timeout argument of MIGRATE, in milliseconds.
const migrateTimeout = 5000

// A migration contains the source and the target of a slot whose migration has begun.
type migration struct{ from, to *member }

// Migrate moves a slot with its keys to the master at the given address. It returns when all reachable nodes know
// the new owner. If the master already owns the slot, Migrate does nothing.
//
// After an error, the migration may be unfinished. To continue it, call Migrate again or call FinishMigration.
func (c *Cluster) Migrate(ctx context.Context, slot uint16, to string) error {
	m, open := c.migrationOf(slot)
	if open && m.to.addr != to {
		return fmt.Errorf("clustertest: slot %d is open from %s to %s: call FinishMigration first", slot, m.from.addr, m.to.addr)
	}
	if !open {
		if owner, err := c.owner(slot); err == nil && owner.addr == to {
			return nil
		}
		if err := c.BeginMigration(ctx, slot, to); err != nil {
			return err
		}
	}
	return c.FinishMigration(ctx, slot)
}

// BeginMigration starts to move a slot to the master at the given address. It marks the slot as "importing" on that
// master and as "migrating" on the current owner. From then on, the owner replies ASK if it does not have a
// requested key.
func (c *Cluster) BeginMigration(ctx context.Context, slot uint16, to string) error {
	target, err := c.member(to)
	if err != nil {
		return err
	}
	done, err := c.lockTopology(ctx)
	if err != nil {
		return err
	}
	defer done()
	if m, open := c.migrationOf(slot); open {
		return fmt.Errorf("clustertest: slot %d is open already, from %s to %s", slot, m.from.addr, m.to.addr)
	}
	source, err := c.owner(slot)
	if err != nil {
		return err
	}
	return c.openSlot(ctx, slot, migration{source, target})
}

func (c *Cluster) openSlot(ctx context.Context, slot uint16, m migration) error {
	ids, err := nodeIDs(m.from, m.to)
	if err != nil {
		return err
	}
	if _, err := m.to.do(ctx, "cluster", "setslot", slot, "importing", ids[0]); err != nil {
		return err
	}
	if _, err := m.from.do(ctx, "cluster", "setslot", slot, "migrating", ids[1]); err != nil {
		return err
	}
	c.setMigration(slot, &m)
	c.events.add("slot %d is open from %s to %s", slot, m.from.addr, m.to.addr)
	return nil
}

// reopenSlot restarts a migration after the source node has failed over. The new source, a former replica, does not
// know that the slot is migrating.
//
// The target must first learn that the new source owns the slot. But a node ignores announcements about a slot that it
// is importing. So reopenSlot begins by ending the import with SETSLOT STABLE.
func (c *Cluster) reopenSlot(ctx context.Context, slot uint16, m migration) error {
	if _, err := m.to.do(ctx, "cluster", "setslot", slot, "stable"); err != nil {
		return err
	}
	if err := c.spreadOwner(ctx, slot, m.from); err != nil {
		return err
	}
	return c.openSlot(ctx, slot, m)
}

// MoveKeys moves up to n keys of a migrating slot from the old owner to the new owner. If n is
// negative, it moves all keys. It returns the number of keys that were moved. Keys are moved
// in batches of 100. The old owner answers no requests while it sends a batch.
func (c *Cluster) MoveKeys(ctx context.Context, slot uint16, n int) (moved int, err error) {
	done, err := c.lockTopology(ctx)
	if err != nil {
		return 0, err
	}
	defer done()
	return c.moveKeys(ctx, slot, n)
}

func (c *Cluster) moveKeys(ctx context.Context, slot uint16, n int) (moved int, err error) {
	m, open := c.migrationOf(slot)
	if !open {
		return 0, fmt.Errorf("clustertest: slot %d is not open", slot)
	}
	if owner, err := c.owner(slot); err == nil && owner != m.from && owner != m.to {
		m.from = owner
		if err := c.reopenSlot(ctx, slot, m); err != nil {
			return 0, err
		}
	}
	for n < 0 || moved < n {
		batch := 100
		if n >= 0 {
			batch = min(batch, n-moved)
		}
		count, err := m.moveKeys(ctx, slot, batch)
		moved += count
		if err != nil || count == 0 {
			return moved, err
		}
	}
	return moved, nil
}

// moveKeys moves up to n keys with one MIGRATE and returns the number of keys that were moved.
func (m migration) moveKeys(ctx context.Context, slot uint16, n int) (count int, err error) {
	reply, err := m.from.do(ctx, "cluster", "getkeysinslot", slot, n)
	if err != nil {
		return 0, err
	}
	host, port, _ := strings.Cut(m.to.addr, ":")
	args := []any{"migrate", host, port, "", 0, migrateTimeout, "replace"}
	if pw := m.from.cluster.cfg.Password; pw != "" {
		args = append(args, "auth", pw)
	}
	args = append(args, "keys")
	keys := refnode.BulkStrings(reply)
	for _, key := range keys {
		args = append(args, key)
	}
	if len(keys) == 0 {
		return 0, nil
	}
	if _, err := m.from.do(ctx, args...); err != nil {
		return 0, err
	}
	return len(keys), nil
}

// FinishMigration moves the remaining keys of a migrating slot. Then it makes the target the
// owner of the slot: it informs first the target, then the source, then the other nodes. After
// an error, FinishMigration can be called again.
func (c *Cluster) FinishMigration(ctx context.Context, slot uint16) error {
	done, err := c.lockTopology(ctx)
	if err != nil {
		return err
	}
	defer done()
	if _, err := c.moveKeys(ctx, slot, -1); err != nil {
		return err
	}
	m, _ := c.migrationOf(slot)
	ids, err := nodeIDs(m.from, m.to)
	if err != nil {
		return err
	}
	for _, node := range []*member{m.to, m.from} {
		// A source that loses its last slot becomes a replica of the target, and may then reject SETSLOT. Ignore that
		// error.
		if _, err := node.do(ctx, "cluster", "setslot", slot, "node", ids[1]); err != nil && !node.replicates(ids[1]) {
			return err
		}
	}
	c.setMigration(slot, nil)
	if err := c.spreadOwner(ctx, slot, m.to); err != nil {
		return err
	}
	c.events.add("slot %d is now served by %s", slot, m.to.addr)
	return nil
}

func (m *member) replicates(masterID string) bool {
	a, err := m.announcement()
	return err == nil && a.Node.MasterID == masterID
}

func nodeIDs(nodes ...*member) (ids []string, err error) {
	for _, m := range nodes {
		a, err := m.announcement()
		if err != nil {
			return nil, fmt.Errorf("clustertest: %s: %w", m.addr, err)
		}
		ids = append(ids, a.Node.ID)
	}
	return ids, nil
}

func (c *Cluster) migrationOf(slot uint16) (m migration, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m, open = c.migrations[slot]
	return m, open
}

func (c *Cluster) setMigration(slot uint16, m *migration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m == nil {
		delete(c.migrations, slot)
		return
	}
	c.migrations[slot] = *m
}
