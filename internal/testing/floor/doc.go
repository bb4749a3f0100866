// Package floor tests that a program does no worse with slotmesh than with go-redis.
//
// The test runs one program three times in virtual time: with slotmesh's constructors for go-redis's options, and with
// go-redis and a PoolSize of 20 and of 100. These two runs are the controls. A cell says what the program calls, what
// happens to the servers, how the calls arrive, and which deadlines they have. Each pair of such values is in some cell.
// If PoolSize limits the calls of slotmesh too, it gets the same pool as its control.
//
//	go test -tags integration ./internal/testing/floor -v              all cells, with a line of figures for each
//	go test -tags integration ./internal/testing/floor -run Floor/GET  the cells whose name contains GET
//
// With the race detector, only a few cells run. SLOTMESH_SEED draws other cells, rates, delays and deadlines.
//
// The rules are in rules_test.go, and the cells that may break them in known_losses_test.go.
package floor
