//go:build integration

package harness

import (
	"context"
	"slices"

	"github.com/stretchr/testify/require"
)

// NewSlot returns a slot of the first master that no other test has used. Tests need unused slots because nodes and
// clients remember a slot's previous master.
func (c *Cluster) NewSlot() uint16 {
	c.T.Helper()
	n := c.slots.Add(1)
	require.Less(c.T, n, int32(5000), "the first master has no more slots")
	return uint16(n)
}

// OwnerAndOthers returns the master that serves the slot, and two other masters.
func (c *Cluster) OwnerAndOthers(slot uint16) (owner, second, third string) {
	c.T.Helper()
	owner, err := c.Owner(c.Context(), slot)
	require.NoError(c.T, err)
	others := slices.DeleteFunc(slices.Clone(c.Masters()), func(addr string) bool { return addr == owner })
	return owner, others[0], others[1]
}

// MoveSlot moves a slot to another master. When the test ends, the slot moves back.
func (c *Cluster) MoveSlot(slot uint16, to string) {
	c.T.Helper()
	from, _, _ := c.OwnerAndOthers(slot)
	require.NoError(c.T, c.Migrate(c.Context(), slot, to))
	c.T.Cleanup(func() { _ = c.Migrate(context.Background(), slot, from) })
}

// OpenSlot begins the migration of a slot and moves n of its keys. When the test ends, the slot
// moves back.
func (c *Cluster) OpenSlot(slot uint16, n int) (from, to string) {
	c.T.Helper()
	from, to, _ = c.OwnerAndOthers(slot)
	ctx := c.Context()
	require.NoError(c.T, c.BeginMigration(ctx, slot, to))
	c.T.Cleanup(func() {
		ctx := context.Background()
		if owner, err := c.Owner(ctx, slot); err == nil && owner == from {
			_ = c.FinishMigration(ctx, slot)
		}
		_ = c.Migrate(ctx, slot, from)
	})
	moved, err := c.MoveKeys(ctx, slot, n)
	require.NoError(c.T, err)
	require.Equal(c.T, n, moved)
	return from, to
}

// Unserve leaves the slot without a master until the test ends. It runs CLUSTER DELSLOTS on every master.
func (c *Cluster) Unserve(slot uint16) {
	c.T.Helper()
	owner, _, _ := c.OwnerAndOthers(slot)
	for _, addr := range c.Masters() {
		c.MustDo(addr, "cluster", "delslots", slot)
	}
	c.T.Cleanup(func() { c.giveBack(slot, owner) })
}

// MakeBelieve makes nodes believe in a wrong owner of an empty slot, until the test ends. For example, if `owners` is
// {A: B}, node A believes that node B serves the slot.
func (c *Cluster) MakeBelieve(slot uint16, owners map[string]string) {
	c.T.Helper()
	home, _, _ := c.OwnerAndOthers(slot)
	for at, owner := range owners {
		c.MustDo(at, "cluster", "setslot", slot, "node", c.MustDo(owner, "cluster", "myid"))
	}
	c.T.Cleanup(func() { c.giveBack(slot, home) })
}

// giveBack assigns an empty slot back to the master at the address `owner`. It sends CLUSTER SETSLOT to that master
// first, and then to the other masters.
func (c *Cluster) giveBack(slot uint16, owner string) {
	ctx := context.Background()
	id, _ := c.Do(ctx, owner, "cluster", "myid")
	for _, addr := range append([]string{owner}, c.Masters()...) {
		_, _ = c.Do(ctx, addr, "cluster", "setslot", slot, "node", id)
	}
}
