package transport

import "net"

// A Link holds the two gates between a node and its peers. The gate In controls the data that the node reads, and
// the gate Out controls the data that it writes. Often both are the same gate.
//
// A nil gate is always open. Set only one gate to simulate packet loss in one direction. If a connection is wrapped
// twice, data passes only while all gates are open.
//
// While a gate is shut, the connection behaves like a TCP connection whose packets are lost:
//
//   - Read gets no data. It also does not notice if the peer closes or resets the connection. Everything arrives
//     after the gate opens.
//   - Write succeeds until 256 KiB are buffered, and then blocks. When the gate opens, all data is sent in order.
//   - Deadlines work as usual.
//   - Close returns at once and interrupts Read and Write. After the gate opens, the peer receives the remaining
//     data and sees the connection end.
//   - [Reset] reaches the peer at once, even through a shut gate. The buffered data is lost.
//
// Clients can still connect to a node whose gate is shut, because the listener still queues new connections. But
// these connections receive no data.
type Link struct {
	In, Out *Gate
}

// Wrap returns a connection whose data passes through the gates of l. The gates keep a reference to the connection
// until it is closed.
//
// Open gates add only a few atomic operations to each Read and Write. A goroutine is used only to send delayed data.
func (l Link) Wrap(conn net.Conn) net.Conn {
	if l.In == nil && l.Out == nil {
		return conn
	}
	c := &gatedConn{Conn: conn, link: l}
	c.init()
	l.In.add(c)
	l.Out.add(c)
	return c
}
