package deployment

import (
	"context"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// newSentinel returns a node that is a Sentinel. It has no circuit breaker and no probes: each load of the slot map asks
// all Sentinels anyway.
func (s *Servers) newSentinel(at node.Endpoint) *node.Node {
	n := node.New(at, node.Options{Pool: s.opts.Pools.Sentinel(at.Addr)})
	n.Pool.ShareConnectTime(&s.Nodes.ConnectTime) // the first connection to the master goes by that of the Sentinels
	return n
}

// sentinelOptions let the Tracker reach Sentinels. For `built`, see newTopology.
func (s *Servers) sentinelOptions(built <-chan struct{}) topology.SentinelOptions {
	return topology.SentinelOptions{
		Query: func(ctx context.Context, addr string, cmds ...redis.Cmder) error {
			<-built
			return s.queryNode(ctx, s.sentinels.Master(addr), Via{}, cmds...)
		},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			nc, _, err := node.OpenStream(ctx, s.opts.Pools.Sentinel(addr))
			return nc, err
		},
		OnRefusal: s.opts.Events.SentinelRefused,
		OnFailover: func(master string) {
			if n := s.currentMaster(master); n != nil && !s.config.Deployment.DisableWriteHold {
				n.HoldWrites(longestPromotion)
			}
		},
		OnAbort: func(master string) {
			if n := s.currentMaster(master); n != nil {
				n.HoldWrites(0)
				s.Recovered(n)
			}
		},
		OnChange: func(addrs []string) {
			listed := make(map[string]bool, len(addrs))
			for _, addr := range addrs {
				listed[addr] = true
			}
			s.sentinels.Update(listed, func(func(node.Endpoint) *node.Node) {})
		},
	}
}

// longestPromotion limits how long writes wait after an event of a failover. A Sentinel asks the replica for its role once a second, so it sees
// the promotion after 1 s, and in one of four coordinated failovers after 2 s. But the Sentinel may die, and by default it waits
// three minutes for a frozen replica. The limit is below the default of MaxWait, so that calls without a deadline outlast it.
const longestPromotion = 3 * time.Second

// currentMaster returns the master of the slot map if it has the given address, and otherwise nil. An event may be late, or
// come from a Sentinel of another deployment.
func (s *Servers) currentMaster(addr string) *node.Node {
	if snap := s.snapshot.Load(); snap != nil && snap.Masters[0].Addr == addr {
		return snap.Masters[0]
	}
	return nil
}

// confirming returns a dialer for the master that asks the Sentinels before a connection gets commands. If they name
// another master, leaveDemoted keeps the commands from it.
func confirming(dial func(context.Context) (net.Conn, error), confirm func(context.Context) error) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		nc, err := dial(ctx)
		if err != nil || node.IsBackground(ctx) {
			return nc, err
		}
		if err := confirm(ctx); err != nil {
			_ = nc.Close()
			return nil, err
		}
		return nc, nil
	}
}

// leaveDemoted keeps further commands from the master that a Sentinel failover has replaced. Unlike a node of a cluster,
// that server does not know that it was replaced: it accepts writes for some more seconds, and they are lost.
//
// Commands that were already sent on shared connections still get their replies.
func (s *Servers) leaveDemoted(d slotmap.Delta) {
	if d.From == nil || d.From.Master(0) == d.To.Master(0) {
		return
	}
	for _, n := range s.Nodes.All() {
		switch {
		case n.Replica:
		case n.Addr == d.To.Master(0):
			n.Demoted.Store(false)
			n.HoldWrites(0) // it may have been replaced a moment ago
			if old := s.currentMaster(d.From.Master(0)); old != nil && old.HoldsWrites() {
				s.holdForSubscribers(n)
			}
		case n.Addr == d.From.Master(0):
			n.Demoted.Store(true) // for the calls that were routed by the old map, and wait for a connection
			n.Pool.ReconnectNow()
			n.Pool.AbortBorrowed(node.ErrDemoted)
		}
	}
}

const (
	// subscribersLead is the time that the subscribers of other processes get to reach a new master.
	subscribersLead = 100 * time.Millisecond
	// longestResubscription limits the wait for our own. Together with longestPromotion, it is below the default of MaxWait.
	longestResubscription = 500 * time.Millisecond
)

// holdForSubscribers keeps the held writes from the new master n until the subscribers are there. The writes of a whole second
// arrive at once, so a subscriber that is a moment late would miss all their messages and keyspace notifications.
func (s *Servers) holdForSubscribers(n *node.Node) {
	release := n.HoldWrites(longestResubscription)
	s.life.Spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, longestResubscription)
		defer cancel()
		_ = s.life.Wait(ctx, time.Now().Add(subscribersLead), nil)
		s.PubSub.AwaitMove(ctx, n.Addr)
		release()
		s.Recovered(n)
	})
}
