package transport

import "net"

// Reset closes conn so that the peer gets syscall.ECONNRESET, even if a [Gate] is currently blocking the connection.
// Unsent data is lost.
//
// For a wrapper such as *tls.Conn, it resets the innermost connection. A connection without a SetLinger method is
// closed normally.
func Reset(conn net.Conn) error {
	for {
		switch inner := conn.(type) {
		case interface{ SetLinger(sec int) error }:
			if err := inner.SetLinger(0); err != nil {
				return err
			}
			return conn.Close()
		case interface{ NetConn() net.Conn }:
			conn = inner.NetConn()
		default:
			return conn.Close()
		}
	}
}
