//go:build integration

package floor

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// These errors stand for calls that returned no error, and still do not count as a success.
var (
	errLate      = errors.New("succeeded after its deadline")
	errSentTwice = errors.New("succeeded, but was sent twice")
	errHandicap  = errors.New("succeeded, but has a handicap")
)

// A result has the figures of one client in one cell.
type result struct {
	connections atomic.Int64 // all that were opened, also those that were closed again

	mu        sync.Mutex // guards the rest while calls run
	calls     []int      // for each class
	succeeded []int      // for each class
	longest   time.Duration
	took      []time.Duration // of the calls that have succeeded
	errs      []error
}

func newResult(classes int) *result {
	return &result{calls: make([]int, classes), succeeded: make([]int, classes)}
}

func (r *result) add(class int, took time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls[class]++
	r.longest = max(r.longest, took)
	if err == nil {
		r.succeeded[class]++
		r.took = append(r.took, took)
	} else {
		r.errs = append(r.errs, err)
	}
}

func (r *result) total() (succeeded int) {
	for _, n := range r.succeeded {
		succeeded += n
	}
	return succeeded
}

// median returns the usual time of a call that succeeds.
func (r *result) median() time.Duration {
	if len(r.took) == 0 {
		return 0
	}
	slices.Sort(r.took)
	return r.took[len(r.took)/2]
}

func (r *result) String() string {
	var classes []string
	for class, calls := range r.calls {
		classes = append(classes, fmt.Sprintf("%d/%d", r.succeeded[class], calls))
	}
	return fmt.Sprintf("%s ok, median %v, longest %v, %d conns", strings.Join(classes, "+"), r.median().Round(ms), r.longest.Round(ms), r.connections.Load())
}

var numbers = regexp.MustCompile(`[0-9][0-9.:]*`)

// commonError returns the most frequent error. Errors that differ only in their numbers are the same.
func (r *result) commonError() string {
	text, most, counts := "no error", 0, make(map[string]int)
	for _, err := range r.errs {
		kind := numbers.ReplaceAllString(err.Error(), "")
		counts[kind]++
		if counts[kind] > most {
			most = counts[kind]
			text = fmt.Sprintf("%d times %q", most, err)
		}
	}
	return text
}
