// Package conn implements a connection to one node, shared by many callers. The callers do the I/O themselves: one
// caller at a time writes all queued requests, and one caller at a time reads all replies. So no separate goroutine is
// needed to pass a reply to its caller. These functions do the work:
//
//	Submit          queues requests, then writes the whole queue unless another caller is writing
//	Wait            reads everyone's replies, or sleeps while another caller reads them
//	watchIdle       reads while no caller waits, to notice when the node closes the connection
//	readUnattended  reads for a caller that has not called Wait yet, if the connection cannot peek at its socket
//
// The goroutine that reads only splits the stream into replies, and stores each reply in its Exchange. Each caller
// decodes its own replies. So if a caller gives up, the other callers still get their replies.
package conn
