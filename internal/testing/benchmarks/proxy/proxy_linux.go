package proxy

import (
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A Proxy delays the requests to all nodes of a cluster, and passes the replies on at once.
//
// It is one goroutine with epoll and a timerfd. Go's timers are too coarse, because an idle program sleeps for at least
// a millisecond. And a goroutine for each connection would take more CPU time away from the servers.
type Proxy struct {
	Addrs   map[string]string // node address -> proxy address
	delay   delay
	closing atomic.Bool
	ended   chan error

	// Only the goroutine of the proxy uses the following fields.
	epoll, timer int
	listeners    map[int]unix.Sockaddr // file descriptor -> address of the node
	sockets      map[int]*socket
	delayed      []packet // in the order of their arrival; a packet that is due waits for those before it
	spare        [][]byte // buffers of packets that were sent
}

// A socket is one side of a proxied connection.
type socket struct {
	fd       int // -1 after the connection is closed
	other    *socket
	isClient bool
	unsent   []byte // data that did not fit into the kernel's buffer
}

type packet struct {
	to   *socket
	data []byte
	due  time.Time
}

// Start starts a proxy for nodes with IPv4 addresses.
func Start(nodes []string) (_ *Proxy, err error) {
	p := &Proxy{
		Addrs: map[string]string{}, ended: make(chan error, 1), epoll: -1, timer: -1,
		listeners: map[int]unix.Sockaddr{}, sockets: map[int]*socket{},
	}
	defer func() {
		if err != nil {
			p.closeFiles()
		}
	}()
	if p.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, err
	}
	if p.timer, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC); err != nil {
		return nil, err
	}
	// The timer is edge-triggered, so it need not be read.
	if err := p.watch(unix.EPOLL_CTL_ADD, p.timer, unix.EPOLLIN|unix.EPOLLET); err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if err := p.listen(node); err != nil {
			return nil, err
		}
	}
	go func() {
		err := p.run()
		p.closeFiles()
		p.ended <- err
	}()
	return p, nil
}

// Close closes all connections. It returns the error that has ended the proxy early, if any.
func (p *Proxy) Close() error {
	p.closing.Store(true)
	return <-p.ended
}

func (p *Proxy) closeFiles() {
	for fd := range p.listeners {
		_ = unix.Close(fd)
	}
	for fd := range p.sockets {
		_ = unix.Close(fd)
	}
	_, _ = unix.Close(p.timer), unix.Close(p.epoll)
}

func (p *Proxy) watch(operation, fd int, events uint32) error {
	return unix.EpollCtl(p.epoll, operation, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)})
}

func (p *Proxy) listen(node string) error {
	addr, err := netip.ParseAddrPort(node)
	if err != nil {
		return err
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	p.listeners[fd] = &unix.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())}
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, unix.SOMAXCONN)); err != nil {
		return err
	}
	own, err := unix.Getsockname(fd)
	if err != nil {
		return err
	}
	p.Addrs[node] = fmt.Sprint("127.0.0.1:", own.(*unix.SockaddrInet4).Port)
	return p.watch(unix.EPOLL_CTL_ADD, fd, unix.EPOLLIN)
}

func (p *Proxy) run() error {
	events, buf := make([]unix.EpollEvent, 256), make([]byte, 256<<10)
	var timerDue time.Time
	for !p.closing.Load() {
		n, err := unix.EpollWait(p.epoll, events, 100) // the timeout, in milliseconds, lets the loop notice p.closing
		if err != nil && err != unix.EINTR {
			return fmt.Errorf("proxy: %w", err)
		}
		for _, event := range events[:max(n, 0)] {
			if s := p.sockets[int(event.Fd)]; s != nil {
				p.serve(s, event.Events, buf)
			} else if node := p.listeners[int(event.Fd)]; node != nil {
				p.accept(int(event.Fd), node)
			}
		}
		p.sendDue()
		if len(p.delayed) > 0 && p.delayed[0].due != timerDue {
			timerDue = p.delayed[0].due
			after := unix.NsecToTimespec(max(1, time.Until(timerDue).Nanoseconds())) // 0 would stop the timer
			if err := unix.TimerfdSettime(p.timer, 0, &unix.ItimerSpec{Value: after}, nil); err != nil {
				return fmt.Errorf("proxy: %w", err)
			}
		}
	}
	return nil
}

// accept connects a new client to its node. If that fails, the client sees a closed connection and reports the error.
func (p *Proxy) accept(listener int, node unix.Sockaddr) {
	clientFD, _, err := unix.Accept4(listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
	if err != nil {
		return
	}
	nodeFD, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		_ = unix.Close(clientFD)
		return
	}
	client := &socket{fd: clientFD, isClient: true}
	client.other = &socket{fd: nodeFD, other: client}
	if err = unix.Connect(nodeFD, node); err == unix.EINPROGRESS {
		err = nil
	}
	for _, s := range []*socket{client, client.other} {
		p.sockets[s.fd] = s
		err = errors.Join(err, unix.SetsockoptInt(s.fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1), p.watch(unix.EPOLL_CTL_ADD, s.fd, unix.EPOLLIN))
	}
	if err != nil {
		p.disconnect(client)
	}
}

func (p *Proxy) disconnect(s *socket) {
	for _, s := range []*socket{s, s.other} {
		delete(p.sockets, s.fd)
		_ = unix.Close(s.fd)
		s.fd = -1
	}
}

func (p *Proxy) serve(s *socket, events uint32, buf []byte) {
	if events&unix.EPOLLOUT != 0 && len(s.unsent) > 0 {
		if s.unsent = p.write(s, s.unsent); len(s.unsent) == 0 {
			_ = p.watch(unix.EPOLL_CTL_MOD, s.fd, unix.EPOLLIN) // fails only if the connection is closed
		}
	}
	if events == unix.EPOLLOUT || s.fd < 0 {
		return
	}
	n, err := unix.Read(s.fd, buf)
	switch {
	case err == unix.EAGAIN:
	case n <= 0:
		p.disconnect(s)
	case s.isClient:
		var data []byte
		if last := len(p.spare) - 1; last >= 0 {
			data, p.spare = p.spare[last], p.spare[:last]
		}
		p.delayed = append(p.delayed, packet{s.other, append(data, buf[:n]...), p.delay.due(time.Now())})
	default:
		p.send(s.other, buf[:n])
	}
}

// sendDue sends the packets whose delay has passed.
func (p *Proxy) sendDue() {
	for now := time.Now(); len(p.delayed) > 0 && !p.delayed[0].due.After(now); p.delayed = p.delayed[1:] {
		p.send(p.delayed[0].to, p.delayed[0].data)
		p.spare = append(p.spare, p.delayed[0].data[:0])
	}
}

// send writes data, or keeps a copy until the socket can take it. The copy has no limit: each caller of a benchmark
// waits for its reply, so the data in flight is limited anyway.
func (p *Proxy) send(s *socket, data []byte) {
	if s.fd < 0 {
		return
	}
	if len(s.unsent) == 0 {
		if data = p.write(s, data); len(data) > 0 {
			_ = p.watch(unix.EPOLL_CTL_MOD, s.fd, unix.EPOLLIN|unix.EPOLLOUT) // cannot fail for an open connection
		}
	}
	s.unsent = append(s.unsent, data...)
}

// write returns the part of data that the socket has not taken.
func (p *Proxy) write(s *socket, data []byte) []byte {
	n, err := unix.Write(s.fd, data)
	if err != nil && err != unix.EAGAIN {
		p.disconnect(s)
		return nil
	}
	return data[max(n, 0):]
}
