// Package difftest compares two clusters: it sends the same random commands to both and compares the replies byte for
// byte. All of it is test code.
//
// Two real clusters show no difference. So any difference between a real and an embedded cluster is a bug in the
// embedded nodes.
//
//	go test -tags integration ./internal/testing/difftest                          a run of a few thousand steps
//	go test -tags integration ./internal/testing/difftest -steps 500000            a longer run
//	SLOTMESH_SEED=7 go test -tags integration ./internal/testing/difftest          repeats a failed run
//	go test -tags integration ./internal/testing/difftest -fuzz FuzzReplies        lets the fuzzer choose the steps
//
// The main test uses three masters and the commands in templates_test.go. Two more tests use a single master:
//   - The data test sends testdata/commands.txt, and also compares keyspace events and data. If SLOTMESH_SERVER is
//     set, the embedded node imitates that server's version.
//   - The server test sends testdata/server_commands.txt from two clients, and also compares the messages they receive.
//
// For long runs, use:
//
//	go test -tags integration ./internal/testing/difftest -run ServerCommands -commands 1000000
//	go test -tags integration ./internal/testing/difftest -run DataCommands -commands 1000000
//	go test -tags integration ./internal/testing/difftest -run Survive -survive 10m    almost valid requests; needs no server
//
// The file coverage_test.go lists the commands that no test sends.
package difftest
