package archive

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// filesAtOnce is how many files are read at the same time. The keys of one file usually belong to one master, so it takes
// several files to keep several masters busy. With three masters, more than four gain nothing. Each file can need twice 16 MiB
// before it waits for its turn.
const filesAtOnce = 4

// Keys pass from one goroutine to another in runs, which end at either limit.
const (
	runKeys  = 1024
	runBytes = 256 << 10
)

// merge calls `read` for n files, on several goroutines, and passes their keys to `visit` on the caller's goroutine. The
// first error ends all of them.
func merge(ctx context.Context, n int, visit func(rdb.FileKey) error, read func(ctx context.Context, i int, out *feed) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	files, ctx := errgroup.WithContext(ctx)
	files.SetLimit(filesAtOnce)
	runs := make(chan []rdb.FileKey)
	turn := make(chan struct{}, 1)
	var readErr error
	go func() {
		defer close(runs)
		for i := range n {
			files.Go(func() error {
				out := &feed{ctx: ctx, runs: runs, turn: turn}
				defer out.endTurn()
				if err := read(ctx, i, out); err != nil {
					return err
				}
				return out.flush()
			})
		}
		readErr = files.Wait()
	}()
	for run := range runs {
		for _, key := range run {
			if err := visit(key); err != nil {
				cancel()
				for range runs { // until the files are closed
				}
				return err
			}
		}
		clear(run) // its feed keeps the slice
	}
	return readErr
}

// A feed collects the keys of one file.
type feed struct {
	ctx  context.Context
	runs chan<- []rdb.FileKey
	run  []rdb.FileKey
	size int           // of the names and payloads in run
	sent []rdb.FileKey // the previous run; it is free again when the receiver takes the next one

	turn    chan struct{} // only the file that has put a value into it may have a large value in memory
	hasTurn bool
}

func (f *feed) add(key rdb.FileKey) error {
	f.run, f.size = append(f.run, key), f.size+len(key.Name)+len(key.Payload)
	if len(f.run) < runKeys && f.size < runBytes {
		return nil
	}
	return f.flush()
}

func (f *feed) flush() error {
	defer f.endTurn()
	select {
	case f.runs <- f.run:
		f.run, f.sent, f.size = f.sent[:0], f.run, 0
		return nil
	case <-f.ctx.Done():
		return f.ctx.Err()
	}
}

// awaitTurn waits until no other file has a large value. The turn ends with the next flush.
func (f *feed) awaitTurn() {
	if !f.hasTurn {
		f.turn <- struct{}{}
		f.hasTurn = true
	}
}

func (f *feed) endTurn() {
	if f.hasTurn {
		<-f.turn
		f.hasTurn = false
	}
}
