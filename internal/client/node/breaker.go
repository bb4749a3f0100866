package node

import (
	"errors"
	"time"

	"github.com/sony/gobreaker/v2"
)

// A Breaker decides whether a Pool may connect to its node, or send it a probe. It must be safe for concurrent use.
type Breaker interface {
	// Allow is called before each attempt, and returns an error to forbid it. After an allowed attempt, the caller must
	// call report with:
	//   - nil, if the node answered
	//   - ErrInconclusive, if the attempt says nothing about the node
	//   - the error of the attempt, in all other cases
	Allow() (report func(error), err error)

	// IsOpen reports whether the breaker is open. An open breaker rejects attempts, except for an occasional trial
	// attempt.
	IsOpen() bool
}

// A BreakerState is the state of a CircuitBreaker. It determines which attempts are allowed.
type BreakerState uint8

const (
	BreakerClosed   BreakerState = iota // allows all attempts
	BreakerOpen                         // allows no attempt
	BreakerHalfOpen                     // allows one trial attempt, to test whether the node has recovered
)

// trialEvery is how long an open breaker waits before it allows one attempt as a trial. This time is shorter than the
// pause between health probes, so that the breaker does not slow down the probes.
const trialEvery = 50 * time.Millisecond

// A CircuitBreaker is a Breaker that opens after several failed probes or connection attempts in a row.
//
// The breaker does not count failed commands. But a broken connection makes the pool connect again, and a late reply
// makes the pool send a probe. The breaker counts the results of those attempts.
type CircuitBreaker struct {
	gobreaker *gobreaker.TwoStepCircuitBreaker[struct{}]
}

// NewCircuitBreaker returns a breaker that opens after the given number of failures in a row. If that number is 0,
// it returns nil. The breaker calls onChange whenever its state changes. This callback must not call the breaker.
// For tolerates, see Options.BreakerTolerates.
func NewCircuitBreaker(failures int, tolerates func(failures int) bool, onChange func(from, to BreakerState)) *CircuitBreaker {
	if failures <= 0 {
		return nil
	}
	return &CircuitBreaker{gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		Timeout: trialEvery,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			n := int(c.ConsecutiveFailures)
			return n >= failures && (tolerates == nil || !tolerates(n))
		},
		IsExcluded: func(err error) bool { return errors.Is(err, ErrInconclusive) },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			onChange(breakerState(from), breakerState(to))
		},
	})}
}

func breakerState(s gobreaker.State) BreakerState {
	switch s {
	case gobreaker.StateClosed:
		return BreakerClosed
	case gobreaker.StateOpen:
		return BreakerOpen
	default:
		return BreakerHalfOpen
	}
}

// Allow implements Breaker.
func (b *CircuitBreaker) Allow() (report func(error), err error) { return b.gobreaker.Allow() }

// IsOpen implements Breaker.
func (b *CircuitBreaker) IsOpen() bool { return b.gobreaker.State() != gobreaker.StateClosed }

// State returns the current state. For a nil breaker it is BreakerClosed.
func (b *CircuitBreaker) State() BreakerState {
	if b == nil {
		return BreakerClosed
	}
	return breakerState(b.gobreaker.State())
}
