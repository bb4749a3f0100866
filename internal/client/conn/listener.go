package conn

// A Listener is notified of replies and push messages in order of arrival. Its methods run while the connection is
// locked, so they must be fast and must not use the connection.
//
// If a connection has a Listener, use it only for requests that are safe to send twice. The reason is that Submit does
// not check whether the node has closed such a connection. So a request may be lost, and must then be sent again.
type Listener interface {
	// Answered receives RequestBatch.Tag when the first reply of a batch is complete. It is not called if the tag is nil,
	// if the caller has given up, or if the reply may be that of another request.
	Answered(tag any)

	// Pushed receives a push message. The memory of the message is reused after the call.
	Pushed(message []byte)

	// Closed is called once, when the connection closes.
	Closed(cause error)
}

// listen passes a piece of a push message or of a reply to the Listener and to OnPush. c.mu must be locked.
func (c *Conn) listen(piece []byte, isPush, complete bool) {
	switch {
	case isPush && !complete:
		c.push = append(c.push, piece...)
	case isPush:
		if c.push != nil {
			piece, c.push = append(c.push, piece...), nil
		}
		if c.opts.Listener != nil {
			c.opts.Listener.Pushed(piece)
		}
		if c.opts.OnPush != nil {
			c.opts.OnPush(piece)
		}
	case complete && c.expected && !c.check.doubted && c.opts.Listener != nil:
		if x := c.pending.front(); x.received == 0 && !x.abandoned && x.Tag != nil {
			c.opts.Listener.Answered(x.Tag)
		}
	}
}
