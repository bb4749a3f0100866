package node

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/window"
	"github.com/slotmesh/slotmesh/internal/shared/random"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

func (p *Pool) startRenewingDelays() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.goroutines.Go(p.renewDelays)
	}
}

// renewDelays runs when no round trip has been as short as the known distance for minutes. The node may have moved, but the
// commands may also be slow or blocking. So the pool measures as a new client would, with the handshake of a new connection.
func (p *Pool) renewDelays() {
	defer p.distance.BeginPeriod()
	if p.isOverloaded() { // a longer distance would allow a longer queue, and so on
		return
	}
	delays := []*window.MinDelay{&p.connectTime, &p.greetTime, p.anyConnectTime}
	for _, d := range delays {
		d.BeginPeriod()
	}
	c, err := p.open(background(p.ctx), conn.Options{ReadBuffer: borrowedBuffer})
	if err != nil {
		return
	}
	c.Close()
	if p.distance.IsOutdated() {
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
		if sleep.For(p.ctx, random.N(maxPause)) != nil {
			return true
		}
		p.mu.Lock()
		borrowers := p.queue(Reading).waiting.Len() + p.queue(Writing).waiting.Len() + p.queue(Watching).waiting.Len()
		p.mu.Unlock()
		if borrowers > 0 || p.shared.some((*Conn).IsCongested) {
			busy++
		}
	}
	return busy > samples/2
}
