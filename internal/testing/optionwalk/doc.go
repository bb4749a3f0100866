// Package optionwalk tests that no option breaks what every program relies on.
//
// It finds the fields of go-redis's options and of slotmesh.Options by reflection. Each field needs usual values in
// values_test.go, or a reason to be left out. Each value, alone and in random pairs, runs the short program in program_test.go.
// go-redis runs the program too, without the faults and with the options that it has. It is the control for the memory, for how
// the connections log in, and for which functions of the options are called.
//
//	go test -tags integration ./internal/testing/optionwalk                        alone, in groups, and in pairs
//	go test -tags integration ./internal/testing/optionwalk -run Alone/PoolSize    the values of one field
//
// SLOTMESH_SEED draws other constructors, groups and pairs. The soak gives each value to every constructor, and draws more pairs.
//
// # The crossing
//
// The files crossing_*_test.go cross the most usual of these values with each kind of call, the usual events, the three deployments,
// and a client that is busy, idle or starting. Each combination is a cell, and one event on real servers serves up to 1,600 cells.
//
// A cell is suspect if a value is wrong or staler than its way of reading allows, a write has not run as its caller was told, a slow
// read has run twice or at the master, or a call has failed. It is then staged again, beside go-redis. It fails the test if a write has
// ever run twice or against its error, if another result is untrue in two stagings, or if go-redis does better in each.
// crossing_accepted_test.go lists the losses that the manual describes. The name of a cell is deployment/event/option/call/pace.
//
//	make soak PARTS=crossing                                                                          all cells, on three servers
//	go test -tags integration,soak ./internal/testing/optionwalk -v -run TestCrossing -cells /TLS/    some cells
//
// TestSliceOfTheCrossing runs some cells in virtual time. A new field, way of reading, strategy or function with a context needs a row
// in crossing_options_test.go or crossing_calls_test.go, or a reason there.
package optionwalk
