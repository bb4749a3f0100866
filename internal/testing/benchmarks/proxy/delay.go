// Package proxy puts a distance between clients and servers that run on one machine.
package proxy

import (
	"math/rand/v2"
	"sync"
	"time"
)

// SetDelay makes each request late by `least`, and by a random time of up to `jitter` more.
func (p *Proxy) SetDelay(least, jitter time.Duration) {
	p.delay.mu.Lock()
	defer p.delay.mu.Unlock()
	p.delay.least, p.delay.jitter = least, jitter
}

// delay decides how late a packet is. Its random part changes with the time, as the length of a queue in a network does.
// A draw for each packet would be unfair: a packet waits for those before it, so a client that shares a connection would
// nearly always get the longest delay.
type delay struct {
	mu            sync.Mutex
	least, jitter time.Duration
	extra         time.Duration // the current random part
	drawn         time.Time     // when extra was drawn
}

// due returns when to send a packet that has arrived at `now`.
func (d *delay) due(now time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Sub(d.drawn) >= d.jitter {
		d.extra, d.drawn = rand.N(d.jitter+1), now
	}
	return now.Add(d.least + d.extra)
}
