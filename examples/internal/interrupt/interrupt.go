// Package interrupt lets the example programs end in the same way at Ctrl-C.
package interrupt

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// Context returns a context that ends at Ctrl-C or SIGTERM. At Ctrl-C, the program first says that it was interrupted,
// because it may still need time to clean up. A second signal ends the program at once.
func Context(program string) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		defer cancel()
		first := <-signals
		signal.Stop(signals)
		if first == os.Interrupt {
			fmt.Fprintf(os.Stderr, "%s: interrupted\n", program)
		}
	}()
	return ctx
}
