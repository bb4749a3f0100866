package transport

import (
	"context"
	"net"
	"syscall"
)

// backlog is the maximum number of connections that wait for Accept. When it is reached, further calls of
// Dial block.
const backlog = 128

// A listener accepts connections on a Memory network.
type listener struct {
	addr   *net.TCPAddr
	remove func() // removes the listener from the network

	monitor
	waiting []*memoryConn // connections that were dialed but not accepted yet
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	l.Lock()
	defer l.Unlock()
	for len(l.waiting) == 0 && !l.closed {
		l.changed.Wait()
	}
	if l.closed {
		return nil, l.opError("accept", net.ErrClosed)
	}
	conn := l.waiting[0]
	l.waiting = l.waiting[1:]
	l.changed.Broadcast()
	return conn, nil
}

// Close interrupts any waiting call of Accept. It also resets the connections that were not accepted yet.
func (l *listener) Close() error {
	l.Lock()
	if l.closed {
		l.Unlock()
		return l.opError("close", net.ErrClosed)
	}
	l.closed = true
	refused := l.waiting
	l.waiting = nil
	l.changed.Broadcast()
	l.Unlock()
	l.remove()
	for _, conn := range refused {
		Reset(conn)
	}
	return nil
}

// enqueue adds conn to the backlog. It waits while the backlog is full.
func (l *listener) enqueue(ctx context.Context, conn *memoryConn) error {
	l.Lock()
	defer l.Unlock()
	if len(l.waiting) >= backlog {
		defer context.AfterFunc(ctx, l.wake)()
	}
	for !l.closed && ctx.Err() == nil && len(l.waiting) >= backlog {
		l.changed.Wait()
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case l.closed:
		return syscall.ECONNREFUSED
	}
	l.waiting = append(l.waiting, conn)
	l.changed.Broadcast()
	return nil
}

func (l *listener) wake() {
	l.Lock()
	defer l.Unlock()
	l.changed.Broadcast()
}

func (l *listener) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: l.addr.Network(), Addr: l.addr, Err: err}
}
