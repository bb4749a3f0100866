package transport

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
)

const (
	firstListenPort = 10000
	firstDialPort   = 32768
	lastPort        = 65535
)

// Memory is an in-process network without sockets. It behaves like loopback TCP on Linux, with addresses starting at
// 127.0.0.1:10000. Each connection buffers 256 KiB per direction. A Memory has no goroutines and need not be closed.
//
// Memory works inside a testing/synctest bubble: waiting goroutines are durably blocked, and deadlines use virtual
// time. A connection created in a bubble must be used only there.
//
// Dial can be used with go-redis:
//
//	Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) { return memory.Dial(ctx, addr) }
type Memory struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	nextPort  int // port at which the search for a free port begins
	dialPort  int // client port of the next connection; ports are reused after 32768 connections
}

// NewMemory returns a network without listeners.
func NewMemory() *Memory {
	return &Memory{
		listeners: make(map[netip.AddrPort]*listener),
		nextPort:  firstListenPort,
		dialPort:  firstDialPort,
	}
}

// Listen listens on addr. The host must be an IP address, "localhost" or empty. An empty host,
// localhost and 0.0.0.0 all mean 127.0.0.1. If the port is 0, Listen takes the next free port.
// After a listener is closed, its port is not used again soon.
func (m *Memory) Listen(ctx context.Context, addr string) (net.Listener, error) {
	at, err := resolve(addr)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if at.Port() == 0 {
		at = m.free(at.Addr())
	}
	if m.listeners[at] != nil || at.Port() == 0 {
		err := os.NewSyscallError("bind", syscall.EADDRINUSE)
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
	}
	l := &listener{addr: net.TCPAddrFromAddrPort(at), remove: func() { m.remove(at) }}
	l.init()
	m.listeners[at] = l
	return l, nil
}

func (m *Memory) remove(at netip.AddrPort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.listeners, at)
}

// free returns an address with the next free port, or with port 0 if all ports are in use.
func (m *Memory) free(ip netip.Addr) netip.AddrPort {
	for range lastPort - firstListenPort + 1 {
		at := netip.AddrPortFrom(ip, uint16(m.nextPort))
		m.nextPort++
		if m.nextPort > lastPort {
			m.nextPort = firstListenPort
		}
		if m.listeners[at] == nil {
			return at
		}
	}
	return netip.AddrPortFrom(ip, 0)
}

// Dial connects to the listener on addr, which has the same format as for Listen. If there is
// no listener, the error is syscall.ECONNREFUSED. If 128 connections are already waiting for
// Accept, Dial blocks until there is space or ctx ends.
func (m *Memory) Dial(ctx context.Context, addr string) (net.Conn, error) {
	at, err := resolve(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	conn, err := m.connect(ctx, at)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
	}
	return conn, nil
}

func (m *Memory) connect(ctx context.Context, at netip.AddrPort) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l, port := m.lookup(at)
	if l == nil {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	from := net.TCPAddrFromAddrPort(netip.AddrPortFrom(at.Addr(), port))
	client, server := newMemoryConns(from, l.addr)
	if err := l.enqueue(ctx, server); err != nil {
		return nil, os.NewSyscallError("connect", err)
	}
	return client, nil
}

// lookup returns the listener at the given address, or nil if there is none. It also picks the source port for the
// client's end of the new connection.
func (m *Memory) lookup(at netip.AddrPort) (*listener, uint16) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, port := m.listeners[at], m.dialPort
	m.dialPort++
	if m.dialPort > lastPort {
		m.dialPort = firstDialPort
	}
	return l, uint16(port)
}

// resolve parses addr. It accepts IP addresses and the host name localhost.
func resolve(addr string) (netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: addr}
	}
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if host == "" || host == "localhost" {
		return netip.AddrPortFrom(loopback, uint16(port)), nil
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	if ip.IsUnspecified() {
		ip = loopback
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), nil
}
