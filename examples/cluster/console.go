package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/slotmesh/slotmesh/clustertest"
)

// console prints the events of the cluster and runs the commands that the user types, one at a time. All output is
// written by the goroutine that calls console.run.
type console struct {
	cluster *clustertest.Cluster
	out     io.Writer
	changed <-chan struct{} // receives a value when there may be new events
	running *sync.WaitGroup // counts the running goroutines, including the one for the current command
	printed int             // number of events printed so far
}

// run prints events and runs commands until ctx ends. When it returns, a command may still be
// running.
func (c *console) run(ctx context.Context, lines <-chan string) {
	answers := make(chan string, 1)
	// Input lines are received from `next`. While a command runs, and after the input has ended, `next` is nil, so the
	// select receives no line.
	next := lines
	for {
		select {
		case <-ctx.Done():
			c.printEvents()
			return
		case <-c.changed:
			c.printEvents()
		case line, ok := <-next:
			next = nil
			if ok {
				c.running.Go(func() { answers <- runLine(ctx, c.cluster, line) })
			}
		case text := <-answers:
			c.printEvents()
			fmt.Fprint(c.out, text)
			next = lines
		}
	}
}

// printEvents prints the new events.
func (c *console) printEvents() {
	all := c.cluster.Events()
	for _, e := range all[c.printed:] {
		fmt.Fprintln(c.out, e)
	}
	c.printed = len(all)
}

// maxLine is the size of the input buffer. A command must be shorter.
const maxLine = 4096

// read sends each input line to the channel `lines`, truncated to maxLine bytes. It closes the channel when
// the input or ctx ends.
func read(ctx context.Context, from io.Reader, lines chan<- string) {
	defer close(lines)
	r := bufio.NewReaderSize(from, maxLine)
	for dropping := false; ctx.Err() == nil; {
		line, incomplete, err := r.ReadLine()
		if err != nil {
			return
		}
		if !dropping {
			select {
			case lines <- string(line):
			case <-ctx.Done():
			}
		}
		dropping = incomplete
	}
}
