package deployment

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
)

// errMoved ends the connections for subscriptions when the address of a plain server leads to a new master.
var errMoved = errors.New("the address leads to a new master")

// breakerTolerates lets calls that never wait dial as often as go-redis does with its default pool size. Behind an open
// breaker they would fail until the next probe, although the server is back.
func (s *Servers) breakerTolerates(failures int) bool {
	return s.Rules().NeverWaits && failures < 10*runtime.GOMAXPROCS(0)
}

// endpointOptions let the Tracker follow the address of a plain server.
func (s *Servers) endpointOptions() topology.EndpointOptions {
	var checked atomic.Value // the run ID of the server in the last check
	return topology.EndpointOptions{
		Protocol: func(addr string) int {
			if h := s.config.Pool(addr).Handshake; h.OnConnect == nil { // which may have logged in after a refused HELLO
				return int(h.Protocol)
			}
			return 0
		},
		Query: func(ctx context.Context, addr string, cmd redis.Cmder) error {
			via := Via{Oldest: true, Identifies: s.subscribedAt.Load() != nil} // for OnMaster
			if err := s.queryNode(ctx, s.Nodes.Master(addr), via, cmd); err != nil {
				return err
			}
			return cmd.Err()
		},
		ReachesMaster: func(ctx context.Context, addr string) (string, bool) {
			return node.ReachesMaster(ctx, s.config.Pool(addr))
		},
		OnMaster: func(ctx context.Context, addr string) {
			n, at := s.Nodes.Master(addr), s.subscribedAt.Load()
			if n == nil || at == nil {
				return
			}
			via, _ := n.Pool.Shared(n.Pool.OldestLane()) // it has just carried the check
			if via == nil || via.Server.RunID.Load() == nil {
				return
			}
			// A mere difference is no move: the address may be balanced over several masters.
			if runID := cmp.Or(*via.Server.RunID.Load(), addr); checked.Swap(runID) == at.RunID && at.ReplacedBy(runID) {
				s.PubSub.Reconnect(errMoved)
			}
		},
		OnMove: func(addr, runID string) {
			s.reconnect(addr)
			if s.subscribedAt.Load().ReplacedBy(runID) { // the address may be meant to lead to replicas too
				s.PubSub.Reconnect(errMoved)
			}
			if n := s.Nodes.Master(addr); n != nil {
				s.Recovered(n)
			}
		},
	}
}
