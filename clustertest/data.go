package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// Set stores a string value on the master that serves the key. This also works during a migration started by
// BeginMigration. If another method is changing slots or roles, Set waits for it.
//
// Set and Keys use database 0. Like Keys and Flush, Set bypasses the network. Injected faults and ACL rules
// therefore do not apply, and the write does not appear in [Cluster.Commands].
func (c *Cluster) Set(ctx context.Context, key, value string) error {
	done, err := c.lockTopology(ctx)
	if err != nil {
		return err
	}
	defer done()
	owner, err := c.owner(hashtag.Slot(key))
	if err != nil {
		return err
	}
	if m, open := c.migrationOf(hashtag.Slot(key)); open {
		if keys, err := c.Keys(ctx, m.from.addr, hashtag.Slot(key)); err == nil && !slices.Contains(keys, key) {
			// Use RESTORE-ASKING, because the importing node accepts it without a preceding ASKING. SET would need
			// ASKING.
			_, err = m.to.do(ctx, "restore-asking", key, 0, rdb.AppendPayload(nil, rdb.Value{Kind: rdb.String, Str: value}), "replace")
			return err
		}
	}
	_, err = owner.do(ctx, "set", key, value)
	return err
}

// Keys returns the sorted keys that the node at addr holds in the given slots, or in all slots if none is given.
func (c *Cluster) Keys(ctx context.Context, addr string, slots ...uint16) ([]string, error) {
	m, err := c.member(addr)
	if err != nil {
		return nil, err
	}
	if len(slots) > 0 && slices.Max(slots) >= hashtag.Slots {
		return nil, fmt.Errorf("clustertest: slot %d is out of range: there are %d slots", slices.Max(slots), hashtag.Slots)
	}
	reply, err := m.do(ctx, "keys", "*")
	var keys []string
	for _, key := range refnode.BulkStrings(reply) {
		if len(slots) == 0 || slices.Contains(slots, hashtag.SlotBytes(key)) {
			keys = append(keys, string(key))
		}
	}
	return keys, err
}

// Flush removes all keys from the masters at addrs and, through replication, from their replicas. Without addrs, it
// flushes all masters that are up. It empties all databases. If a node is paused, Flush waits for it until ctx ends.
func (c *Cluster) Flush(ctx context.Context, addrs ...string) error {
	var errs []error
	for _, addr := range addrs {
		m, err := c.member(addr)
		if err == nil {
			_, err = m.do(ctx, "flushall")
		}
		errs = append(errs, err)
	}
	if len(addrs) == 0 {
		for _, m := range c.members {
			errs = append(errs, m.flushIfMaster(ctx))
		}
	}
	return errors.Join(errs...)
}

func (m *member) flushIfMaster(ctx context.Context) error {
	if _, down := m.running(); down != nil {
		return nil
	}
	role, err := m.do(ctx, "role")
	if err == nil && string(refnode.BulkStrings(role)[0]) == "master" {
		_, err = m.do(ctx, "flushall")
	}
	return err
}

// FastForward moves the clock of the data forward by d, on all nodes, also on those that are down. Keys and fields expire,
// with their events and invalidations. TIME and the IDs and idle times of streams move too, and commands such as
// EXPIREAT go by the moved clock. Timeouts, such as those of BLPOP and of elections, are not affected.
//
// A negative d fails the test, or panics if the cluster comes from New.
func (c *Cluster) FastForward(d time.Duration) {
	if d < 0 {
		c.refuse(fmt.Errorf("clustertest: FastForward by %v: the duration must not be negative", d))
	}
	c.skipped.Add(int64(d))
	for _, m := range c.members {
		if node, err := m.running(); err == nil {
			node.Expire()
		}
	}
	c.events.add("the clock of the data moved forward by %v", d)
}
