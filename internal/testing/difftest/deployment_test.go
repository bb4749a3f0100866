//go:build integration

package difftest

import "fmt"

// nodes is the number of masters.
const nodes = 3

// deployment is a cluster that can be compared with another one. It has three masters that know each other and serve
// equal parts of the slots, in order.
//
// Only commands may change the cluster, so that no change happens at a random time. This rules out two things:
//   - The nodes must not exchange messages.
//   - The nodes must not delete expired keys in the background.
type deployment interface {
	// Addrs returns the addresses of the masters, in the order of their slots.
	Addrs() []string
}

// connID identifies a connection by its node and its index.
type connID struct{ node, index int }

// These constants number the connections to each node. Connections 0 to 2 get random commands, which may leave them in
// any state, such as inside a transaction. The other two connections always stay in their initial state.
const (
	randomConns = 3
	cleanConn   = randomConns
	secondConn  = randomConns + 1
)

func (p connID) String() string { return fmt.Sprintf("node%d/%d", p.node+1, p.index) }
