// Package conn implements a connection to one node, shared by many callers.
//
//	Submit     queues the requests of a RequestBatch. It does not wait for the node
//	backlog    keeps batches unwritten while the node is busy
//	writeLoop  is a goroutine that writes the queued requests of all callers together
//	readLoop   is a goroutine that splits the stream into replies, and stores each reply in its RequestBatch
//	Wait       sleeps until the RequestBatch has ended, or until the context of its caller ends
//
// There is one rule for writing: a caller writes only what the socket takes at once, and writeLoop writes the rest.
// TLS and wrapped connections have no such write, so there writeLoop writes everything.
//
// A caller that is alone reads in place of readLoop, with the same code: see read_alone.go.
//
// What holds for a whole write is checked once, by its first batch: see nextWrite. Plain replies are delivered in runs: see piece.
//
// Each caller decodes its own replies. So if a caller gives up, the other callers still get theirs.
//
// If a server sends a reply too many or too few, the connection closes: see desync.go.
package conn
