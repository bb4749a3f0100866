package routing

import (
	"log/slog"
	"sync"
	"time"
)

// repeatPeriod is how long the log counts the repeats of a warning before it writes their number.
const repeatPeriod = 10 * time.Second

// A warning identifies the lines of the log that count as repeats of each other.
type warning struct {
	message, addr string
	awaited       awaited
	reason        string // text of the error without its digits, which are ports and counts
}

// repeats holds back warnings that were just written. It has a timer only while it has such warnings.
type repeats struct {
	write func(message string, attrs ...slog.Attr)

	// counting is held while counts are written, so that no line follows flush. Calls never wait for it.
	counting sync.Mutex

	mu     sync.Mutex // never held while writing: the handler may be slow, or make a call that fails
	recent map[warning]*repeated
}

// repeated describes the repeats of one warning in the current period.
type repeated struct {
	timer   *time.Timer
	count   int
	longest time.Duration
	attrs   []slog.Attr // of the repeat that took longest
}

// warn writes a warning, or counts it if it is a repeat.
func (r *repeats) warn(w warning, took time.Duration, attrs ...slog.Attr) {
	r.mu.Lock()
	seen, isRepeat := r.recent[w]
	if !isRepeat {
		r.recent[w] = &repeated{timer: time.AfterFunc(repeatPeriod, func() { r.endPeriod(w) })}
	} else if seen.count++; took >= seen.longest {
		seen.longest, seen.attrs = took, attrs
	}
	r.mu.Unlock()
	if !isRepeat {
		r.write(w.message, attrs...)
	}
}

// endPeriod writes the number of repeats, and begins another period. After a period without repeats, it forgets w.
func (r *repeats) endPeriod(w warning) {
	r.counting.Lock()
	defer r.counting.Unlock()
	var ended repeated
	r.mu.Lock()
	switch seen := r.recent[w]; {
	case seen == nil:
	case seen.count == 0:
		delete(r.recent, w)
	default:
		ended, *seen = *seen, repeated{timer: seen.timer}
		seen.timer.Reset(repeatPeriod)
	}
	r.mu.Unlock()
	r.writeCount(w, &ended)
}

// flush writes all counts, and stops all timers.
func (r *repeats) flush() {
	r.counting.Lock()
	defer r.counting.Unlock()
	r.mu.Lock()
	ended := r.recent
	r.recent = make(map[warning]*repeated)
	r.mu.Unlock()
	for w, seen := range ended {
		seen.timer.Stop()
		r.writeCount(w, seen)
	}
}

func (r *repeats) writeCount(w warning, seen *repeated) {
	if seen.count > 0 {
		r.write(w.message, append(seen.attrs, slog.Int("repeats", seen.count))...)
	}
}
