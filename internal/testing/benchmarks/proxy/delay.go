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
	unused        []int         // the levels that are left of the current shuffle
}

// levels is the number of values that the random part can have. All of them occur once, in random order, before any occurs
// again. So even a short measurement meets the mean delay, which it would miss by several percent with independent draws.
const levels = 5

// due returns when to send a packet that has arrived at `now`.
func (d *delay) due(now time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Sub(d.drawn) >= d.jitter {
		if len(d.unused) == 0 {
			d.unused = rand.Perm(levels)
		}
		d.extra = d.jitter * time.Duration(d.unused[0]) / (levels - 1)
		d.drawn, d.unused = now, d.unused[1:]
	}
	return now.Add(d.least + d.extra)
}
