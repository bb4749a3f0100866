package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// A phase is one pass over all keys: setting, reading or deleting them. It shows a progress bar, and prints a summary
// line at the end.
type phase struct {
	name  string
	out   io.Writer
	bar   *progressbar.ProgressBar
	start time.Time

	keys    int
	failed  int
	causes  map[string]int // number of failures by cause
	maxHeap uint64         // highest heap size in bytes
}

// maxFailures is the number of failures after which a phase stops.
const maxFailures = 10_000

func newPhase(name string, n int, out io.Writer) *phase {
	bar := progressbar.NewOptions(n,
		progressbar.OptionSetWriter(out),
		progressbar.OptionSetVisibility(isTerminal(out)),
		progressbar.OptionSetDescription(fmt.Sprintf("  %-6s", name)),
		progressbar.OptionShowCount(),
	)
	return &phase{name: name, out: out, bar: bar, start: time.Now(), causes: make(map[string]int)}
}

func isTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// until yields the given keys until ctx ends or too many keys have failed.
func (p *phase) until(ctx context.Context, keys iter.Seq[string]) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range keys {
			if ctx.Err() != nil || p.failed >= maxFailures || !yield(key) {
				return
			}
		}
	}
}

// progress updates the progress bar and maxHeap. It is called after each chunk of keys.
func (p *phase) progress(done batch.Progress) {
	_ = p.bar.Set(done.Done) // the program continues if the progress bar cannot be drawn
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	p.maxHeap = max(p.maxHeap, mem.HeapInuse)
}

// add counts a key. If err is not nil, the key has failed.
func (p *phase) add(err error) {
	p.keys++
	if err != nil {
		p.failed++
		p.causes[cause(err)]++
	}
}

// cause returns the text of err, but leaves out details that differ from key to key.
func cause(err error) string {
	if e, ok := errors.AsType[*slotmesh.Error](err); ok {
		return fmt.Sprintf("%s: %v: %v", e.Addr, e.Outcome, e.Err)
	}
	return err.Error()
}

func printHeading(out io.Writer) {
	fmt.Fprintf(out, "  %-6s %10s %9s %9s %9s %8s\n", "", "keys", "failed", "time", "keys/s", "heap")
}

// finish replaces the progress bar by a line with the totals, and a line for each cause of
// failures.
func (p *phase) finish() {
	_ = p.bar.Clear()
	took := time.Since(p.start)
	fmt.Fprintf(p.out, "  %-6s %10s %9s %7.2f s %9s %5d MB\n", p.name, formatCount(p.keys), formatCount(p.failed),
		took.Seconds(), formatCount(int(float64(p.keys)/took.Seconds())), p.maxHeap/1e6)
	for _, cause := range slices.Sorted(maps.Keys(p.causes)) {
		fmt.Fprintf(p.out, "  %-17s %9s %s\n", "", formatCount(p.causes[cause]), cause)
	}
}

// formatCount formats n with thousands separators, such as 1,000,000.
func formatCount(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", formatCount(n/1000), n%1000)
}
