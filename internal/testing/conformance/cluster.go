// Package conformance is a test suite for the client and for the nodes of a cluster. It runs on real redis-server
// processes and on the embedded nodes of clustertest. A run on real servers proves that the tests are correct. A
// run on embedded nodes proves that these nodes behave like real servers.
//
// The suite runs in real time, and needs the build tag "integration".
package conformance

import "context"

// Cluster lets the tests inspect and change a cluster. The cluster has at least three masters, which together
// serve all slots.
type Cluster interface {
	// Addrs returns the addresses of all nodes.
	Addrs() []string
	// Masters returns the addresses of the masters.
	Masters() []string
	// Do sends a command to one node and does not follow redirects.
	Do(ctx context.Context, addr string, args ...any) (any, error)
	// Owner returns the address of the master that serves slot.
	Owner(ctx context.Context, slot uint16) (string, error)
	// BeginMigration starts to move slot to the master at the given address.
	BeginMigration(ctx context.Context, slot uint16, to string) error
	// MoveKeys moves up to n keys of a slot that is being moved. If n is negative, it moves
	// all keys.
	MoveKeys(ctx context.Context, slot uint16, n int) (moved int, err error)
	// FinishMigration moves the remaining keys and assigns slot to its new master.
	FinishMigration(ctx context.Context, slot uint16) error
	// Migrate moves slot and all its keys to the master with the given address.
	Migrate(ctx context.Context, slot uint16, to string) error
	// Pause freezes a node without ending its process, as SIGSTOP does. Resume lets the node continue.
	Pause(addr string) error
	Resume(addr string) error
}
