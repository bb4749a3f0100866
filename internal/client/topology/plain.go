package topology

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/fairtime"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/slotmap"
)

// EndpointOptions let a Tracker follow the address of a plain server, such as the primary endpoint of a managed service.
// After a failover, new connections reach the new master, but open ones stay at the old master, which is a replica now.
type EndpointOptions struct {
	// Protocol returns the version of RESP that the connections to addr ask for, or 0 if they may have another one.
	Protocol func(addr string) int
	// Query is like Options.Query, but uses the oldest connection that commands use.
	Query func(ctx context.Context, addr string, cmd redis.Cmder) error
	// ReachesMaster reports whether a new connection to addr reaches a master, and the run ID if that tells it.
	ReachesMaster func(ctx context.Context, addr string) (runID string, ok bool)
	// OnMaster is called when a check has found the connections for commands at a master. If they were lost and opened
	// again, that may be another server than the one that has the subscriptions.
	OnMaster func(ctx context.Context, addr string)
	// OnMove is called when open connections to addr have led to a replica, and new ones lead to a master.
	OnMove func(addr, runID string)
}

// A plainSource has one address, which leads to a server without cluster mode, and maybe those of its replicas.
//
// The address of a replica may be balanced over several servers, and may come to lead to the master. So the slot map never
// changes, and the scans stay at the master's address.
type plainSource struct {
	*Tracker
	following atomic.Bool               // the goroutine of foundReplica is running
	skips     atomic.Int32              // how many of the next checks ask nothing, because the server does not tell its role
	servedAt  atomic.Pointer[time.Time] // when the master answered the last PING of masterServes; zero if it did not
}

func (p *plainSource) rules(*slotmap.Map) Rules {
	return Rules{KnownByRunID: true, MovingAddress: true, FixedMap: true, NeverWaits: p.opts.NoStandaloneWait}
}

func (p *plainSource) admission() Admission {
	return Admission{NoCluster: true, MasterServes: p.masterServes}
}

func (*plainSource) runID(string) string { return "" }

// masterServes reports whether the master could take the reads of a replica. A client that only reads would not know otherwise.
// Unlike HELLO, PING fails while the master loads its data.
//
// Reads wait for the result, so the master gets little time, and none if its last PING failed. A later answer causes a new check.
func (p *plainSource) masterServes(ctx context.Context) bool {
	const patience, answerLasts = 300 * time.Millisecond, 10 * time.Second
	serves := func() bool { at := p.servedAt.Load(); return at != nil && time.Since(*at) < answerLasts }
	waiting, stopWaiting := fairtime.WithTimeout(ctx, patience)
	if last := p.servedAt.Load(); last != nil && last.IsZero() {
		stopWaiting()
	}
	p.opts.Go(func(ctx context.Context) {
		defer stopWaiting()
		ctx, cancel := fairtime.WithTimeout(ctx, maxTimeForSeeds)
		defer cancel()
		if p.mayAnswerLater(p.opts.Query(ctx, p.opts.Seeds[0], redis.NewStatusCmd(ctx, "ping"))) {
			p.servedAt.Store(new(time.Time))
			return
		}
		if waiting.Err() != nil && !serves() {
			defer p.RefreshSoon()
		}
		p.servedAt.Store(new(time.Now()))
	})
	<-waiting.Done()
	return serves()
}

// load returns a slot map with the only seed. The first load checks the server.
func (p *plainSource) load(ctx context.Context) (*slotmap.Map, error) {
	addr := p.opts.Seeds[0]
	if p.opts.AnyServer || p.known.Load() != nil {
		return oneShard(addr, p.opts.Replicas...)
	}
	ctx, cancel := p.limitQuery(ctx)
	defer cancel()
	cmd := redis.NewCmd(ctx, "hello")
	err := p.opts.Query(ctx, addr, cmd)
	switch mode := textOf(cmd.Val(), "mode"); {
	case p.mayAnswerLater(err):
		return nil, loadError{fmt.Errorf("%s: %w", addr, err)}
	case mode == "sentinel":
		return nil, wrongServerError{fmt.Errorf("%s: %w", addr, errSentinel)}
	case mode == "cluster":
		// Managed services offer clusters of one shard, which programs use like a plain server.
		slots := redis.NewSliceCmd(ctx, "cluster", "slots")
		if err := p.opts.Query(ctx, addr, slots); p.mayAnswerLater(err) {
			return nil, loadError{fmt.Errorf("%s: %w", addr, err)}
		}
		if m, err := p.parseSlots(slots.Val(), addr); err != nil || len(m.Shards()) != 1 {
			return nil, wrongServerError{fmt.Errorf("%s is a node of a cluster: remove Options.Standalone", addr)}
		}
	}
	return oneShard(addr, p.opts.Replicas...)
}

var errSentinel = errors.New("this is a Sentinel: use NewFailoverClient, or set MasterName in the options of NewUniversalClient")

// A wrongServerError means that the options are for another kind of server.
type wrongServerError struct{ error }

// Permanent tells package routing that further attempts to load the slot map will fail too.
func (wrongServerError) Permanent() bool { return true }

// maxEndpointPause limits the pause between two connections that look for the master. The address may be meant to lead
// to a replica.
const maxEndpointPause = time.Minute

// foundReplica looks in the background until the address leads to a master again.
func (p *plainSource) foundReplica() {
	known := p.known.Load()
	if known == nil || p.following.Swap(true) {
		return
	}
	p.opts.Go(func(ctx context.Context) {
		defer p.following.Store(false)
		addr := known.Master(0)
		for begun := time.Now(); ; {
			if runID, ok := p.opts.Endpoint.ReachesMaster(ctx, addr); ok {
				p.opts.Endpoint.OnMove(addr, runID)
				break
			}
			if sleep.For(ctx, min(max(checkEvery, time.Since(begun)/4), maxEndpointPause)) != nil {
				return
			}
		}
		_ = sleep.For(ctx, checkEvery) // the old connections may still deliver refusals
	})
}

func (p *plainSource) check(known *slotmap.Map, _ []string) {
	p.opts.Go(func(ctx context.Context) { p.checkRole(ctx, known.Master(0)) })
}

// checkRole asks the server for its role. A replica accepts PUBLISH and subscriptions, so a client that does not
// write gets no READONLY.
func (p *plainSource) checkRole(ctx context.Context, addr string) {
	if p.skips.Load() > 0 {
		p.skips.Add(-1)
		return
	}
	ctx, cancel := p.limitQuery(ctx)
	defer cancel()
	switch role, err := p.endpointRole(ctx, addr); {
	case role == "slave" || role == "replica":
		p.foundReplica()
	case role == "master":
		p.opts.Endpoint.OnMaster(ctx, addr)
	case !p.mayAnswerLater(err):
		p.skips.Store(loadsAfterRefusal)
	}
}

// endpointRole tries HELLO first, which no ACL can refuse. With the version that the connection has, it changes nothing.
func (p *plainSource) endpointRole(ctx context.Context, addr string) (role string, err error) {
	if protocol := p.opts.Endpoint.Protocol(addr); protocol != 0 {
		hello := redis.NewCmd(ctx, "hello", protocol)
		err = p.opts.Endpoint.Query(ctx, addr, hello)
		if role = textOf(hello.Val(), "role"); role != "" || p.mayAnswerLater(err) {
			return role, err
		}
	}
	cmd := redis.NewSliceCmd(ctx, "role")
	err = p.opts.Endpoint.Query(ctx, addr, cmd)
	if len(cmd.Val()) > 0 {
		role, _ = cmd.Val()[0].(string)
	}
	return role, err
}
