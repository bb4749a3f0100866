package keycopy

import "slices"

// Limits for all batches that are in flight. A larger batch travels alone. More than a few batches gain only if the masters
// are far away. At 20 ms, half of windowBytes is slower, and twice as many only need more memory.
const (
	windowBatches = 32
	windowBytes   = 2 * batchBytes
)

// A window keeps several batches in flight, so that the masters need not wait for a round trip. Only the sending runs on
// other goroutines. The window is not safe for concurrent use.
type window struct {
	flights []flight // oldest first
	size    int
}

type flight struct {
	size   int
	sent   chan struct{} // closed when `send` has returned
	finish func() error
}

// start waits for room, and calls `send` on a new goroutine. A later call of start or drain runs `finish`, after `send`
// has returned. The error is that of an earlier batch.
func (w *window) start(size int, send func(), finish func() error) error {
	for len(w.flights) > 0 && (w.flights[0].ended() || len(w.flights) == windowBatches || w.size+size > windowBytes) {
		if err := w.finishOldest(); err != nil {
			return err
		}
	}
	f := flight{size, make(chan struct{}), finish}
	w.flights, w.size = append(w.flights, f), w.size+size
	go func() {
		defer close(f.sent)
		send()
	}()
	return nil
}

func (f flight) ended() bool {
	select {
	case <-f.sent:
		return true
	default:
		return false
	}
}

func (w *window) finishOldest() error {
	f := w.flights[0]
	w.flights, w.size = slices.Delete(w.flights, 0, 1), w.size-f.size
	<-f.sent
	return f.finish()
}

// drain finishes all batches, up to the first error.
func (w *window) drain() error {
	for len(w.flights) > 0 {
		if err := w.finishOldest(); err != nil {
			return err
		}
	}
	return nil
}

// abandon waits until nothing is being sent, and finishes no batch.
func (w *window) abandon() {
	for _, f := range w.flights {
		<-f.sent
	}
	*w = window{}
}
