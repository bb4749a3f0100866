package slotmesh_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/routing"
)

// Each addr parameter adds a seed. Printed Options do not contain the password.
func ExampleParseURL() {
	opts, err := slotmesh.ParseURL("redis://ada:pa55@10.0.0.1:7000?addr=10.0.0.2:7000&read_timeout=2s")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(opts)
	fmt.Println(opts.ReadTimeout)
	// Output:
	// slotmesh.Options{Addrs: ["10.0.0.1:7000" "10.0.0.2:7000"], Username: "ada", Password: (set)}
	// 2s
}

// A command that never reached its node can be sent again. A command that may have been executed must not be sent
// again.
func ExampleSafeToRetry() {
	refused := &slotmesh.Error{Op: "incr", Addr: "10.0.0.1:7000", Slot: 42, Attempts: 1, Outcome: routing.NotExecuted, Err: errors.New("connection refused")}
	broke := &slotmesh.Error{Op: "incr", Addr: "10.0.0.1:7000", Slot: 42, Attempts: 1, Err: context.DeadlineExceeded}
	for _, err := range []error{refused, broke} {
		fmt.Println(slotmesh.SafeToRetry(err), err)
	}
	// Output:
	// true incr (slot 42) at 10.0.0.1:7000, not executed: connection refused
	// false incr (slot 42) at 10.0.0.1:7000, unknown: context deadline exceeded
}
