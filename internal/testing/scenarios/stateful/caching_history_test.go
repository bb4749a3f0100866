//go:build integration

package stateful_test

import (
	"fmt"
	"strconv"
	"sync"
	"time"
)

// A history records the writes to one key. The n-th write either sets the value to n or deletes the key.
type history struct {
	key  string
	slot uint16

	mu     sync.Mutex
	writes []write
	// certain is the index of the last write that the client is known to have seen. A read must not return
	// the result of an earlier write. There is one exception: shortly after a migration, a read may report the key as
	// missing if one of the earlier writes deleted it.
	certain  int
	own      int       // index of the last write made by the caching client itself
	migrates time.Time // end time of the slot's last migration; set to a future time while a migration runs
}

type write struct {
	deletes bool
	done    time.Time // zero while the write runs
}

func (h *history) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
}

// doneBefore returns the index of the last write that completed before t. h.mu must be locked.
func (h *history) doneBefore(t time.Time) int {
	n := len(h.writes) - 1
	for n > 0 && (h.writes[n].done.IsZero() || !h.writes[n].done.Before(t)) {
		n--
	}
	return n
}

// expect returns a function that checks whether the result of a read is fresh enough. Call expect before the read.
//
// The parameter `late` of that function is the allowed delay: the read must see every write that ended more than this
// delay before the read began. The read must also see every earlier write of the caching client itself.
func (h *history) expect() func(value string, late time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	start, own, certain := time.Now(), h.own, h.certain
	return func(value string, late time.Duration) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if value == missing && start.Sub(h.migrates) <= missingAge {
			late, certain = max(late, missingAge), 0
		}
		oldest := max(own, certain, h.doneBefore(start.Add(-late)))
		for n := oldest; n < len(h.writes); n++ {
			if h.writes[n].deletes && value == missing || !h.writes[n].deletes && value == h.value(n) {
				return nil
			}
		}
		return fmt.Errorf("%s is %q, but write %d has ended %v before the read; allowed: %v, own write: %d, certain: %d",
			h.key, value, oldest, start.Sub(h.writes[oldest].done), late, own, certain)
	}
}

func (h *history) value(n int) string { return h.key + "=" + strconv.Itoa(n) }
