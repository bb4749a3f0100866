//go:build integration

package admin_test

import (
	"flag"
	"testing"
)

// By default the tests run on embedded nodes. With the build tag "integration", some also run on redis-server. If
// SLOTMESH_SERVER is set too, nearly all run on that server.
//
// The first command below crashes the operator 200 times in each operation, at random requests and under load.
// The second moves data of every type between the servers that it names, in all directions. The third runs 30 random
// series of operations and crashes, and compares all nodes with a ledger, and gives the source of a move 100 failovers.
//
//	go test -tags integration,soak -parallel 16 -timeout 60m -run Killed ./admin
//	SLOTMESH_MATRIX=/usr/bin/redis-server:/opt/valkey/bin/valkey-server go test -tags integration -run DataMoves ./admin
//	go test -tags integration,soak -timeout 60m -run Ledger ./admin
func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the tests on real servers mostly wait for server timers
	m.Run()
}
