// Package conn implements a connection to one node, shared by many callers. The callers take turns to write and read
// for each other. So no separate goroutine is needed between a caller and its reply.
//
//	Submit          queues requests, then writes the whole queue unless another caller is writing
//	Wait            reads everyone's replies, or sleeps while another caller reads them
//	watchIdle       reads while no caller waits, to notice when the node closes the connection
//	readUnattended  reads for a caller that has not called Wait yet, if the connection cannot peek at its socket
//
// The reader only splits the stream into replies, and stores each reply in its Exchange. Each caller decodes its own
// replies. So if a caller gives up, the other callers still get their replies.
package conn
