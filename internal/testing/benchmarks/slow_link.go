package main

import (
	"context"
	"net"
	"sync"
	"time"
)

const (
	// linkTurn is the time after which another connection may use the link.
	linkTurn = 1300 * time.Microsecond
	// linkBurst is the most lost time that the link makes up for. The link loses time because its sleeps last longer
	// than requested. It catches up by sending faster for a moment.
	linkBurst = 2 * time.Millisecond
)

// A slowLink carries connections that share a limited bandwidth in each direction.
type slowLink struct {
	in, out direction
}

func newSlowLink(megabitsPerSec int) *slowLink {
	perByte := 8 * time.Microsecond / time.Duration(megabitsPerSec)
	return &slowLink{direction{perByte: perByte}, direction{perByte: perByte}}
}

type direction struct {
	perByte time.Duration

	mu   sync.Mutex
	free time.Time
}

// dial connects to addr through a proxy, so that the client still has a real socket.
func (l *slowLink) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var dialer net.Dialer
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	client, err := dialer.DialContext(ctx, "tcp", listener.Addr().String())
	if err != nil {
		return nil, err
	}
	proxy, err := listener.Accept()
	if err != nil {
		_ = client.Close()
		return nil, err
	}
	node, err := dialer.DialContext(ctx, network, addr)
	if err != nil {
		_, _ = client.Close(), proxy.Close()
		return nil, err
	}
	go l.out.forward(node, proxy)
	go l.in.forward(proxy, node)
	return client, nil
}

// listen starts a proxy through which another process can connect to addr. Closing the listener does not close the
// connections.
func (l *slowLink) listen(addr string) (net.Listener, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			node, err := net.Dial("tcp", addr)
			if err != nil {
				_ = client.Close()
				continue
			}
			go l.out.forward(node, client)
			go l.in.forward(client, node)
		}
	}()
	return listener, nil
}

// forward copies bytes until one of the connections is closed.
func (d *direction) forward(to, from net.Conn) {
	defer to.Close()
	for buf := make([]byte, linkTurn/d.perByte); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		time.Sleep(d.reserve(n))
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

// reserve schedules n more bytes on the link and returns how long they take to arrive.
func (d *direction) reserve(n int) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	wait := max(-linkBurst, d.free.Sub(now)) + time.Duration(n)*d.perByte
	d.free = now.Add(wait)
	return wait
}
