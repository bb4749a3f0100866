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

// recheckEndpoint notices a failover of a plain server even if the client only reads.
func (s *Servers) recheckEndpoint(n *node.Node) {
	if !s.Rules().MovingAddress || !s.metMaster.Load() {
		return
	}
	isReplica := n.Pool.AskRole()
	s.life.Spawn(func(ctx context.Context) {
		if isReplica(ctx) {
			s.Topology.FoundReplica()
		}
	})
}

// hasMissedMaster reports whether a connection has reached a replica, although its address is meant to lead to the master that
// has the given run ID. That happens if the name moves later than the roles change.
func (s *Servers) hasMissedMaster(at *node.Identity, runID string) bool {
	return at.IsReplica() && at.RunID != runID && s.metMaster.Load()
}

// endpointOptions let the Tracker follow the address of a plain server.
func (s *Servers) endpointOptions() topology.EndpointOptions {
	var checked atomic.Value // the run ID of the server in the last check
	return topology.EndpointOptions{
		Protocol: func(addr string) int {
			if h := s.opts.Pools.Node(addr).Handshake; h.OnConnect == nil { // which may have logged in after a refused HELLO
				return int(h.Protocol)
			}
			return 0
		},
		Query: func(ctx context.Context, addr string, cmd redis.Cmder) error {
			via := Via{Oldest: true, Identifies: s.subscribed.Load()} // for OnMaster
			if err := s.queryNode(ctx, s.Nodes.Master(addr), via, cmd); err != nil {
				return err
			}
			return cmd.Err()
		},
		ReachesMaster: func(ctx context.Context, addr string) (string, bool) {
			return node.ReachesMaster(ctx, s.opts.Pools.Node(addr))
		},
		OnMaster: func(ctx context.Context, addr string) {
			n := s.Nodes.Master(addr)
			if n != nil && s.opts.Pools.Node(addr).DisableSharing && n.Pool.AskRole()(ctx) { // no command uses the connection of the check
				s.reconnect(addr)
			}
			if n == nil || !s.subscribed.Load() {
				return
			}
			via, _ := n.Pool.Shared(n.Pool.OldestLane()) // it has just carried the check
			if via == nil || via.Server.RunID.Load() == nil {
				return
			}
			runID := cmp.Or(*via.Server.RunID.Load(), addr)
			previous := checked.Swap(runID)
			s.PubSub.Reconnect(errMoved, func(server any) bool {
				at, _ := server.(*node.Identity)
				// A mere difference is no move: the address may be balanced over several masters.
				return (at.ReplacedBy(runID) && at.RunID == previous) || s.hasMissedMaster(at, runID)
			})
		},
		OnMove: func(addr, runID string) {
			s.reconnect(addr)
			s.PubSub.Reconnect(errMoved, func(server any) bool {
				at, _ := server.(*node.Identity)
				isOpening := at == nil && s.metMaster.Load()
				return isOpening || at.ReplacedBy(runID) || s.hasMissedMaster(at, runID)
			})
			if n := s.Nodes.Master(addr); n != nil {
				s.Recovered(n)
			}
		},
	}
}
