package conn

import "time"

// A Listener is notified of replies and push messages in order of arrival. Its methods run while the connection is
// locked, so they must be fast and must not use the connection.
//
// If a connection has a Listener, Submit does not check whether the node has closed the connection, so a request can
// get lost. Use such a connection only for requests that are safe to send twice.
type Listener interface {
	// Answered receives Exchange.Tag when the first reply of an exchange is complete. It is not called if the tag is nil,
	// or if the caller has given up.
	Answered(tag any)

	// Pushed receives a push message. The memory of the message is reused after the call.
	Pushed(message []byte)

	// Closed is called once, when the connection closes.
	Closed(cause error)
}

// listenAfter replaces idleAfter on connections with a Listener: if nobody has read for this long, watchIdle starts to
// read. So a push message stays unread for at most twice this time.
const listenAfter = 2 * time.Millisecond

// idlePause returns how long the connection must be without a reader before watchIdle starts to read.
func (c *Conn) idlePause() time.Duration {
	if c.opts.Listener != nil {
		return listenAfter
	}
	return idleAfter
}

// listen passes a piece of a push or of a reply to the Listener. c.mu must be locked.
func (c *Conn) listen(piece []byte, isPush, complete bool) {
	switch {
	case isPush && !complete:
		c.push = append(c.push, piece...)
	case isPush:
		if c.push != nil {
			piece, c.push = append(c.push, piece...), nil
		}
		c.opts.Listener.Pushed(piece)
	case complete && c.expected:
		if x := c.pending.front(); x.received == 0 && !x.abandoned && x.Tag != nil {
			c.opts.Listener.Answered(x.Tag)
		}
	}
}
