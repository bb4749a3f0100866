package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/slotmap"
)

// mover moves one slot to another node, in the same way as redis-cli --cluster reshard. It uses
// clients for single nodes, because each node must receive its own commands.
type mover struct {
	slot         uint16
	from, to     *redis.Client
	fromID, toID string
	masters      []*redis.Client // all masters, including the old and the new owner of the slot
	opts         slotmesh.Options
}

func newMover(slot uint16, from, to string, slots *slotmap.Map, opts slotmesh.Options) *mover {
	m := &mover{slot: slot, opts: opts}
	for _, shard := range slots.Shards() {
		node := redis.NewClient(&redis.Options{
			Addr: shard.Master.Addr, Username: opts.Username, Password: opts.Password, TLSConfig: opts.TLSConfig,
		})
		m.masters = append(m.masters, node)
		switch shard.Master.Addr {
		case from:
			m.from = node
		case to:
			m.to = node
		}
	}
	return m
}

func (m *mover) close() {
	for _, node := range m.masters {
		_ = node.Close()
	}
}

// openSlot marks the slot as importing on the new node, and then as migrating on the old one.
func (m *mover) openSlot(ctx context.Context) (err error) {
	if m.from == nil || m.to == nil {
		return errors.New("one of the nodes is no longer a master")
	}
	if m.fromID, err = m.from.Do(ctx, "cluster", "myid").Text(); err != nil {
		return err
	}
	if m.toID, err = m.to.Do(ctx, "cluster", "myid").Text(); err != nil {
		return err
	}
	if err := m.to.Do(ctx, "cluster", "setslot", m.slot, "importing", m.fromID).Err(); err != nil {
		return err
	}
	return m.from.Do(ctx, "cluster", "setslot", m.slot, "migrating", m.toID).Err()
}

// moveKeys moves the given keys of the slot.
func (m *mover) moveKeys(ctx context.Context, keys []string) error {
	host, port, err := net.SplitHostPort(m.to.Options().Addr)
	if err != nil {
		return err
	}
	cmd := []any{"migrate", host, port, "", 0, 5000}
	switch {
	case m.opts.Username != "":
		cmd = append(cmd, "auth2", m.opts.Username, m.opts.Password)
	case m.opts.Password != "":
		cmd = append(cmd, "auth", m.opts.Password)
	}
	cmd = append(cmd, "keys")
	for _, key := range keys {
		cmd = append(cmd, key)
	}
	return m.from.Do(ctx, cmd...).Err()
}

// moveRemaining moves the keys that are still on the old node.
func (m *mover) moveRemaining(ctx context.Context) error {
	for {
		keys, err := m.from.ClusterGetKeysInSlot(ctx, int(m.slot), 100).Result()
		if err != nil || len(keys) == 0 {
			return err
		}
		if err := m.moveKeys(ctx, keys); err != nil {
			return err
		}
	}
}

// closeSlot tells all masters the slot's new owner. Then it waits until each master knows the config epoch of the new
// owner. A delayed message from the old owner may still claim the slot, and a master needs the new epoch to recognize
// that claim as outdated.
func (m *mover) closeSlot(ctx context.Context) error {
	nodes := append([]*redis.Client{m.to, m.from}, m.masters...)
	for _, node := range nodes {
		if err := node.Do(ctx, "cluster", "setslot", m.slot, "node", m.toID).Err(); err != nil {
			return fmt.Errorf("%s: %w", node.Options().Addr, err)
		}
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for _, node := range m.masters {
		for {
			same, err := m.knowsNewOwner(ctx, node)
			if err != nil {
				return err
			}
			if same {
				break
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return fmt.Errorf("%s does not know the new owner yet: %w", node.Options().Addr, ctx.Err())
			}
		}
	}
	return nil
}

// knowsNewOwner reports whether node knows the current config epoch of the new owner.
func (m *mover) knowsNewOwner(ctx context.Context, node *redis.Client) (bool, error) {
	own, err := m.epoch(ctx, m.to)
	if err != nil {
		return false, err
	}
	seen, err := m.epoch(ctx, node)
	return seen == own, err
}

// epoch asks the given node for the config epoch of the new owner.
func (m *mover) epoch(ctx context.Context, node *redis.Client) (string, error) {
	lines, err := node.ClusterNodes(ctx).Result()
	if err != nil {
		return "", fmt.Errorf("%s: %w", node.Options().Addr, err)
	}
	for line := range strings.Lines(lines) {
		// <id> <addr> <flags> <master> <ping> <pong> <config-epoch> ...
		if f := strings.Fields(line); len(f) > 6 && f[0] == m.toID {
			return f[6], nil
		}
	}
	return "", fmt.Errorf("%s does not know node %s", node.Options().Addr, m.toID)
}
