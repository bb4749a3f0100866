//go:build integration

package stateful_test

import (
	"bytes"
	"context"
	"net"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A wire is a proxy that can delay invalidation messages and close connections that use CLIENT TRACKING. It never
// reorders bytes.
type wire struct {
	c     *harness.Cluster
	pumps sync.WaitGroup

	mu      sync.Mutex
	delay   time.Duration // how long to delay the next invalidation
	lateEnd time.Time     // when the last delay ends
	tracked map[net.Conn]string
}

func newWire(c *harness.Cluster) *wire {
	w := &wire{c: c, tracked: make(map[net.Conn]string)}
	c.T.Cleanup(w.pumps.Wait)
	return w
}

func (w *wire) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	node, err := w.c.Dialer(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	client, proxy := net.Pipe()
	w.pumps.Go(func() {
		pump(proxy, node, func(data []byte) {
			if bytes.Contains(data, []byte("TRACKING")) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.tracked[proxy] = addr
			}
		})
	})
	w.pumps.Go(func() { pump(node, proxy, w.hold) })
	return client, nil
}

func pump(from, to net.Conn, see func([]byte)) {
	defer from.Close()
	defer to.Close()
	for buf := make([]byte, 16<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		see(buf[:n])
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (w *wire) hold(data []byte) {
	if !bytes.Contains(data, []byte("invalidate")) {
		return
	}
	w.mu.Lock()
	d := w.delay
	if end := time.Now().Add(d); d > 0 && end.After(w.lateEnd) {
		w.lateEnd = end
	}
	w.delay = 0
	w.mu.Unlock()
	if d > 0 {
		select {
		case <-time.After(d):
		case <-w.c.T.Context().Done():
		}
	}
}

// delayNext delays the next invalidation message by d. Later data on the same connection is also held back.
func (w *wire) delayNext(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delay = d
}

func (w *wire) wasLateSince(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lateEnd.After(t)
}

// cut closes all connections to addr that use CLIENT TRACKING.
func (w *wire) cut(addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c, to := range w.tracked {
		if to == addr {
			_ = c.Close()
			delete(w.tracked, c)
		}
	}
}
