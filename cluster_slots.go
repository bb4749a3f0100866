package slotmesh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/shared/address"
	"github.com/slotmesh/slotmesh/slotmap"
)

// slotMapSource returns a function that loads the slot map from Options.ClusterSlots instead of the nodes. It returns
// nil if this option is not set.
func (o *Options) slotMapSource() func(context.Context) (*slotmap.Map, error) {
	if o.ClusterSlots == nil {
		return nil
	}
	return func(ctx context.Context) (*slotmap.Map, error) {
		slots, err := await.Call(ctx, o.ClusterSlots)
		if invalid, ok := errors.AsType[*invalidOptionsError](err); ok {
			return nil, invalid
		}
		if err != nil {
			return nil, fmt.Errorf("Options.ClusterSlots: %w", err)
		}
		m, err := slotMapOf(slots)
		if err == nil && len(m.Shards()) == 0 {
			err = errors.New("no node serves a slot")
		}
		if err != nil {
			return nil, fmt.Errorf("result of Options.ClusterSlots: %w", err)
		}
		return m, nil
	}
}

// slotMapOf converts the slots into a Map. The first node of each entry is the master.
func slotMapOf(slots []redis.ClusterSlot) (*slotmap.Map, error) {
	reply := make([]any, len(slots)) // in the format of CLUSTER SLOTS
	for i, s := range slots {
		entry := []any{int64(s.Start), int64(s.End)}
		for _, n := range s.Nodes {
			node, err := slotNode(n)
			if err != nil {
				return nil, err
			}
			entry = append(entry, node)
		}
		reply[i] = entry
	}
	return slotmap.Parse(reply, "")
}

func slotNode(n redis.ClusterNode) ([]any, error) {
	addr, err := address.Dialable(n.Addr)
	if err != nil {
		return nil, fmt.Errorf("address %s: %w", address.Shown(n.Addr), err)
	}
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseInt(service, 10, 64)
	return []any{host, port, n.ID}, err
}
