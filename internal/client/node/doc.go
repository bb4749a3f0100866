// Package node is the client's view of one node, and of the set of all nodes.
//
//	Node         one node in one role, with its connections, health and statistics
//	Pool         the connections to the node: shared connections for most requests, and borrowed connections
//	Lease        gives requests a connection of the pool
//	Health       whether the node answers; the pool sends a probe when a reply or a connection is late
//	Breaker      decides whether the pool may try to connect
//	RetryBudget  limits the retries per second
//	Latency      measures the time between a request and its reply
//	Set          all nodes that the client is connected to
//	WaitLimit    limits the number of calls that wait for unavailable nodes
//
// The package does not know slots, redirections or commands. Package routing decides which node gets a request.
package node
