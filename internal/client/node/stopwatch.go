package node

import (
	"sync"
	"time"
)

// A Stopwatch adds up the time in which at least one call of Time was running.
type Stopwatch struct {
	mu      sync.Mutex
	running int
	since   time.Time
	total   time.Duration
}

// Time calls f.
func (s *Stopwatch) Time(f func()) {
	s.advance(1)
	defer s.advance(-1)
	f()
}

// Total returns the time so far.
func (s *Stopwatch) Total() time.Duration { return s.advance(0) }

func (s *Stopwatch) advance(running int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.running > 0 {
		s.total += now.Sub(s.since)
	}
	s.running, s.since = s.running+running, now
	return s.total
}
