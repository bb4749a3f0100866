package deployment

import (
	"context"
	"errors"
	"iter"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Refresh loads the slot map and returns when the new map is in use. The open connections then renew their credentials.
func (s *Servers) Refresh(ctx context.Context) error {
	if ctx == nil {
		return lifetime.ErrNilContext
	}
	s.RenewAfterNextLoad()
	err := s.Topology.Refresh(ctx)
	if errors.Is(err, slotmap.ErrClosed) {
		return redis.ErrClosed
	}
	return err
}

// RecentSlotMap returns a slot map for a call that visits all nodes. It loads the map again, unless that would use up
// the rate limit for such loads and the last load began less than a second ago. So, unlike Refresh, it does not wait for
// the rate limit in a healthy cluster.
//
// If the load fails, the result is the old map. It is an error only if there is no map yet, or if ctx ends.
func (s *Servers) RecentSlotMap(ctx context.Context) (*slotmap.Map, error) {
	switch {
	case ctx == nil:
		return nil, lifetime.ErrNilContext
	case s.Snapshot() == nil:
		if err := s.Refresh(ctx); err != nil && s.Snapshot() == nil {
			return nil, err
		}
	case s.Topology.HasSpareQuery():
		s.TryRefresh(ctx)
	default:
		s.RefreshOldMap(ctx)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return s.SlotMap(), nil
}

// DialPubSub returns an in-memory connection for a redis.PubSub, to what looks like one server with all channels of the cluster.
// The method SetReadBuffer of the connection limits its unread messages.
func (s *Servers) DialPubSub() (net.Conn, error) {
	if s.life.Closing() {
		return nil, redis.ErrClosed
	}
	session, err := s.PubSub.Dial()
	if err != nil {
		return nil, redis.ErrClosed
	}
	return session, nil
}

// Messages is pubsub.Hubs.Messages, unless the client is closing.
func (s *Servers) Messages(ctx context.Context, kind pubsub.Kind, names []string, limit int) iter.Seq2[pubsub.Message, error] {
	if s.life.Closing() {
		return func(yield func(pubsub.Message, error) bool) { yield(pubsub.Message{}, redis.ErrClosed) }
	}
	return s.PubSub.Messages(ctx, kind, names, limit)
}

// UnlistedMasters returns the addresses of the masters that `slots` lacks, as far as a master tells them within 2 s. It leaves
// out those that are down, unless they serve slots.
func (s *Servers) UnlistedMasters(ctx context.Context, slots *slotmap.Map) (addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	unlisted, _ := s.Unlisted(ctx, slots, "") // if no master answers, the caller's own commands fail too
	for _, u := range unlisted {
		if !u.Replica && (!u.Failed || u.HasKeys) {
			addrs = append(addrs, u.Addr)
		}
	}
	return addrs
}
