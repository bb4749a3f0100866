package pubsub

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/await"
)

// readBuffer is the size of the buffer for the messages of a node, in bytes.
const readBuffer = 16 << 10

// connectTimeout is the time for one attempt to connect, unless Options.DialTimeout allows more for the dial and the handshake.
const connectTimeout = 10 * time.Second

// A link is the connection to one node.
type link struct {
	hub     *hub
	node    *node
	session uint64 // value of node.session for this link

	ctx    context.Context
	cancel context.CancelFunc // closes the connection

	server   any           // Stream.Server, or nil until the connection is open; guarded by hub.mu
	requests []byte        // requests that were not written yet; guarded by hub.mu
	wake     chan struct{} // signals that there are requests; capacity 1
	renew    chan struct{} // signals that the credentials may have changed, also during the handshake; capacity 1
}

func newLink(h *hub, n *node) *link {
	l := &link{hub: h, node: n, session: n.session, wake: make(chan struct{}, 1), renew: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// run connects to the node and passes all data from the node to the core. It ends when the connection breaks, or
// when l.cancel is called. Its argument is a context that is cancelled when the client closes.
func (l *link) run(client context.Context) {
	defer l.cancel()
	defer context.AfterFunc(client, l.cancel)()
	err := l.connect()
	l.hub.enter()
	defer l.hub.leave()
	if l.hub.links[l.node] == l {
		delete(l.hub.links, l.node)
	}
	l.hub.core.disconnected(l.node, l.session, err, time.Now())
	l.hub.signal()
}

func (l *link) dial() (Stream, error) {
	ctx, cancel := await.FairTimeout(l.ctx, max(connectTimeout, 2*l.hub.opts.DialTimeout)) // needed because users can switch off the dial timeout
	defer cancel()
	return l.hub.opts.Connect(ctx, l.node.addr)
}

// probe tells the core whether a second connection to the node can be opened. It ends with the link.
func (l *link) probe(context.Context) {
	stream, err := l.dial()
	if err == nil {
		closeNow(stream.Conn)
	}
	now := l.hub.enter()
	defer l.hub.leave()
	l.hub.core.probed(l.node, l.session, err, now)
}

func (l *link) connect() error {
	stream, err := l.dial()
	if err != nil {
		return err
	}
	nc, login := stream.Conn, stream.Login
	defer context.AfterFunc(l.ctx, func() { closeNow(nc) })()
	defer closeNow(nc)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer l.cancel()
	l.hub.owner.noteServer(l.node.addr, stream.MayCrash)
	if stream.MayCrash && l.hub == l.hub.owner.shared {
		l.refuseSharing()
		return nil
	}
	helpers.Go(func() { l.write(nc) })

	now := l.hub.enter()
	l.server = stream.Server
	if l.node.session == l.session {
		l.node.user, l.node.auth = login.User, login.Auth
	}
	l.hub.core.connected(l.node, l.session, now)
	l.hub.notify()
	l.hub.leave()
	if login.Auth != "" {
		helpers.Go(l.renewLogins)
	}
	return l.read(nc)
}

// refuseSharing ends a link of the shared hub before its first subscription, and gives the Subscribers hubs of their own.
func (l *link) refuseSharing() {
	h := l.hub
	now := h.enter()
	moved := h.disperse(now)
	if h.links[l.node] == l {
		h.core.net.disconnect(l.node)
		l.node.close()
	}
	h.leave()
	for _, s := range moved {
		s.enter()
		s.leave()
	}
}

// renewLogins fetches the credentials after each signal, until the link is closed. If that fails, the connection keeps its login.
func (l *link) renewLogins() {
	for {
		select {
		case <-l.renew:
		case <-l.ctx.Done():
			return
		}
		if login, err := l.hub.opts.NextLogin(l.ctx, l.node.addr); err == nil {
			now := l.hub.enter()
			l.hub.core.logIn(l.node, l.session, login, now)
			l.hub.leave()
		}
	}
}

// closeNow closes a connection without writing to it. It avoids tls.Conn.Close, which writes a close_notify alert and
// can block.
func closeNow(nc net.Conn) {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	_ = nc.Close()
}

// read passes all data from the node to the core, until the connection breaks.
func (l *link) read(nc net.Conn) error {
	var frames splitter
	frames.scan.Limits = l.hub.opts.ReplyLimits
	buf := make([]byte, readBuffer)
	for {
		p := frames.buffer(buf)
		n, err := nc.Read(p)
		if n > 0 {
			if invalid := l.receive(&frames, p[:n]); invalid != nil {
				return invalid
			}
		}
		if err != nil {
			return err
		}
	}
}

func (l *link) receive(frames *splitter, p []byte) error {
	now := l.hub.enter()
	defer l.hub.leave()
	defer l.hub.core.placeTopics(now)
	if len(l.node.requests) > 0 {
		l.hub.notify()
	}
	l.hub.core.heard(l.node, l.session, now)
	return frames.add(p, func(f frame) { l.hub.core.received(l.node, l.session, f, now) })
}

// send queues a request for writing. hub.mu must be locked.
func (l *link) send(request []byte) {
	l.requests = append(l.requests, request...)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// write writes the requests to the node, until the link is closed.
func (l *link) write(nc net.Conn) {
	defer l.cancel()
	for {
		select {
		case <-l.wake:
		case <-l.ctx.Done():
			return
		}
		l.hub.mu.Lock()
		requests, seq := l.requests, l.hub.core.seq
		l.requests = nil
		l.hub.mu.Unlock()
		if timeout := l.hub.opts.WriteTimeout; timeout > 0 {
			if nc.SetWriteDeadline(time.Now().Add(timeout)) != nil {
				return
			}
		}
		if _, err := nc.Write(requests); err != nil {
			return
		}
		l.hub.mu.Lock()
		l.node.written = max(l.node.written, seq)
		l.hub.notify()
		l.hub.mu.Unlock()
	}
}
