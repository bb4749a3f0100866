package node

import (
	"math/bits"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/window"
	"github.com/slotmesh/slotmesh/internal/shared/random"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

func (p *Pool) startCheckingDelays() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.goroutines.Go(p.checkDelays)
	}
}

// checkDelays runs every few minutes while the node is in use.
func (p *Pool) checkDelays() {
	defer p.distance.BeginPeriod()
	if p.distance.IsOutdated() {
		p.renewDelays()
	} else {
		p.recheckConnectTime()
	}
}

// A connection usually takes at most connectTrips round trips, for TCP, TLS and the handshake, and connectWork on top.
const connectTrips, connectWork = 4, 20 * time.Millisecond

// recheckConnectTime opens a connection if the distance does not explain p.connectTime, which may date from a slow time. Each round
// trip can lower the distance, but only a new connection can lower that time, and the pool may need none for days.
//
// Connections may also be slow for good, as with a slow login. So each pause between two checks is twice as long as the last.
func (p *Pool) recheckConnectTime() {
	if p.connectTime.Get() <= connectTrips*p.distance.Get()+connectWork {
		return
	}
	if isPowerOfTwo := bits.OnesCount64(p.slowPeriods.Add(1)) == 1; isPowerOfTwo {
		p.measureConnection()
	}
}

// measureConnection opens a connection only to add its times to the delays. It reports whether that has worked.
func (p *Pool) measureConnection() bool {
	c, err := p.open(background(p.ctx), conn.Options{ReadBuffer: borrowedBuffer})
	if err == nil {
		c.Close()
	}
	return err == nil
}

// renewDelays runs when no round trip has been as short as the known distance for minutes. The node may have moved, but the
// commands may also be slow or blocking. So the pool measures as a new client would, with the handshake of a new connection.
func (p *Pool) renewDelays() {
	if p.isOverloaded() { // a longer distance would allow a longer queue, and so on
		return
	}
	delays := []*window.MinDelay{&p.connectTime, &p.greetTime, p.anyConnectTime}
	for _, d := range delays {
		d.BeginPeriod()
	}
	if p.measureConnection() && p.distance.IsOutdated() {
		p.slowPeriods.Store(0)
		for _, d := range append(delays, &p.distance) {
			d.Renew()
		}
	}
}

// isOverloaded reports whether calls wait in the client for most of the next second or so. After a burst, they wait only briefly.
func (p *Pool) isOverloaded() bool {
	const samples, maxPause = 20, 100 * time.Millisecond
	busy := 0
	for range samples {
		if sleep.For(p.ctx, random.Rand.N(maxPause)) != nil {
			return true
		}
		p.mu.Lock()
		borrowers := p.queue(Reading).waiting.Len() + p.queue(Writing).waiting.Len() + p.queue(Unshared).waiting.Len() + p.queue(Watching).waiting.Len()
		p.mu.Unlock()
		if borrowers > 0 || p.shared.some((*Conn).IsCongested) {
			busy++
		}
	}
	return busy > samples/2
}

// Distance returns the time of a round trip, or 0 if it is not known.
func (p *Pool) Distance() time.Duration { return p.distance.Or(0) }
