package arrival

import (
	"cmp"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// InOrder returns a listener whose TCP connections take turns: their Read calls return one at a time, in the order in
// which the data arrived.
//
// A Read waits at most maxWait for its turn. Without this limit, a connection that runs a long script would block all
// other connections.
func InOrder(l net.Listener, maxWait time.Duration) net.Listener {
	return &listener{Listener: l, maxWait: maxWait, conns: map[int32]*conn{}}
}

type listener struct {
	net.Listener
	maxWait time.Duration

	mu     sync.Mutex // guards the listener, and also conn.current and conn.next of every connection
	conns  map[int32]*conn
	epoll  int // epoll file descriptor; open only while there are connections
	events [64]syscall.EpollEvent
	last   chan struct{} // closed when the last connection in the queue has finished its turn
}

// A turn is a connection's place in the queue for processing received data. The zero value means "not queued".
//
// The connection waits until the previous connection closes the channel `after`. Then it processes its data, and
// closes the channel `over` to let the next connection continue.
type turn struct{ after, over chan struct{} }

func (t *turn) end() {
	if t.over != nil {
		close(t.over)
	}
	*t = turn{}
}

type conn struct {
	net.Conn
	listener *listener
	raw      syscall.RawConn
	fd       int32

	current turn // this connection's turn to process the data from its last Read
	next    turn // the turn reserved for data that has arrived but has not been read yet
}

// Accept returns the next connection. It wraps the connection, so that data from all connections is read in order of
// arrival. Only TCP connections are wrapped, and only if they can be registered with epoll.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	tcp, ok := accepted.(*net.TCPConn)
	if !ok {
		return accepted, err
	}
	c := &conn{Conn: tcp, listener: l}
	if c.raw, err = tcp.SyscallConn(); err != nil || c.raw.Control(func(fd uintptr) { c.fd = int32(fd) }) != nil || l.add(c) != nil {
		return accepted, nil
	}
	return c, nil
}

func (l *listener) add(c *conn) (err error) {
	const edgeTriggered = 1 << 31
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) == 0 {
		if l.epoll, err = syscall.EpollCreate1(syscall.EPOLL_CLOEXEC); err != nil {
			return err
		}
	}
	l.conns[c.fd] = c
	event := syscall.EpollEvent{Events: syscall.EPOLLIN | edgeTriggered, Fd: c.fd}
	if err = syscall.EpollCtl(l.epoll, syscall.EPOLL_CTL_ADD, int(c.fd), &event); err != nil {
		l.remove(c)
	}
	return err
}

// remove unregisters c from the listener. The kernel removes the socket from epoll when the socket is
// closed.
func (l *listener) remove(c *conn) {
	c.current.end()
	c.next.end()
	if l.conns[c.fd] != c {
		return
	}
	delete(l.conns, c.fd)
	if len(l.conns) == 0 {
		_ = syscall.Close(l.epoll)
	}
}

// noteArrivals asks epoll which connections have new data, and queues them in the order in which the data
// arrived.
func (l *listener) noteArrivals() {
	n, _ := syscall.EpollWait(l.epoll, l.events[:], 0)
	for _, e := range l.events[:max(n, 0)] {
		l.enqueue(l.conns[e.Fd])
	}
}

func (l *listener) enqueue(c *conn) {
	if c != nil && c.next.over == nil {
		c.next = turn{after: l.last, over: make(chan struct{})}
		l.last = c.next.over
	}
}

func (c *conn) Read(p []byte) (n int, err error) {
	var after <-chan struct{}
	errWait := c.raw.Read(func(uintptr) (done bool) {
		n, after, err = c.tryRead(p)
		return err != syscall.EAGAIN
	})
	if err := cmp.Or(errWait, err); err != nil {
		return 0, err
	}
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	c.await(after)
	return n, nil
}

// tryRead reads without blocking. If it gets data, the caller must wait until the channel `after` is closed before it
// processes the data.
//
// Before it reads, tryRead records the order in which data has arrived on the connections. It cannot do so afterwards,
// because epoll reports only unread data. It holds the listener's lock during both steps.
func (c *conn) tryRead(p []byte) (n int, after <-chan struct{}, err error) {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	c.current.end()
	if l.conns[c.fd] != c {
		return 0, nil, net.ErrClosed
	}
	if len(l.conns) > 1 {
		l.noteArrivals()
	}
	if n, err = syscall.Read(int(c.fd), p); n <= 0 {
		c.next.end()
		return 0, nil, err
	}
	l.enqueue(c)
	c.current, c.next = c.next, turn{}
	return n, c.current.after, nil
}

func (c *conn) await(after <-chan struct{}) {
	if after == nil {
		return
	}
	select {
	case <-after: // fast path without a timer: the previous connection has usually finished already
		return
	default:
	}
	select {
	case <-after:
	case <-time.After(c.listener.maxWait):
	}
}

func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.remove(c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

// SetLinger calls [net.TCPConn.SetLinger]. Callers need this method to close the connection with a TCP reset.
func (c *conn) SetLinger(seconds int) error { return c.Conn.(*net.TCPConn).SetLinger(seconds) }

// NetConn returns the TCP connection.
func (c *conn) NetConn() net.Conn { return c.Conn }
