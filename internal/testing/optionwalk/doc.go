// Package optionwalk tests that no option breaks what every program relies on.
//
// It finds the fields of go-redis's options and of slotmesh.Options by reflection. Each field needs usual values in
// values_test.go, or a reason to be left out. Each value, alone and in random pairs, runs the short program in program_test.go.
// go-redis runs the program too, without the faults and with the options that it has. It is the control for the memory, for how
// the connections log in, and for which functions of the options are called.
//
//	go test ./internal/testing/optionwalk                                          each value once, in groups
//	go test -tags integration ./internal/testing/optionwalk                        alone, in each type of options, and in pairs
//	go test -tags integration ./internal/testing/optionwalk -run Alone/PoolSize    the values of one field
//
// SLOTMESH_SEED draws other constructors, groups and pairs. The soak gives each value to every constructor, and draws more pairs.
package optionwalk
