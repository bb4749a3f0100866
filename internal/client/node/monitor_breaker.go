package node

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// allowDial is like askBreaker, for a connection that a caller needs. The result of the attempt may change the health.
func (m *monitor) allowDial() (report func(error), err error) {
	m.noteDemand()
	tellBreaker, err := m.askBreaker()
	if err != nil {
		m.noteFailure(err)
		m.startWatching()
		return nil, err
	}
	return func(err error) {
		tellBreaker(err)
		switch {
		case err == nil && m.health() != Up:
			m.noteSignOfLife()
		case err != nil && m.breakerIsOpen():
			m.noteFailure(err)
		}
	}, nil
}

// askBreaker asks the circuit breaker whether an attempt to connect is allowed. If so, the caller must call the
// function `report` with the result of the attempt. If not, the error is an *UnavailableError.
func (m *monitor) askBreaker() (report func(error), err error) {
	if m.pool.opts.Breaker == nil {
		return func(error) {}, nil
	}
	reportOutcome, err := m.pool.opts.Breaker.Allow()
	if err != nil {
		return nil, &UnavailableError{Health: Down, Since: time.Now(), Err: cmp.Or(m.lastFailure(), err)}
	}
	return func(err error) {
		outcome := m.outcome(err)
		if outcome != ErrInconclusive {
			m.lastOutcome.Store(&outcome)
		}
		reportOutcome(outcome)
	}, nil
}

// ErrInconclusive means that a probe or connection attempt ended without showing whether the node is available, for
// example because it was cancelled.
var ErrInconclusive = errors.New("no verdict")

// outcome converts the error of an attempt into the result for the breaker. The result is nil
// if the node has answered, even with an error, except as Pool.takesOut says.
func (m *monitor) outcome(err error) error {
	switch {
	case err == nil, isRefusal(err) && !m.pool.takesOut(err):
		return nil
	case m.pool.ctx.Err() != nil, errors.Is(err, context.Canceled), errors.Is(err, ErrInconclusive), errors.As(err, new(*callbackError)):
		return ErrInconclusive
	default:
		return err
	}
}

func (m *monitor) breakerIsOpen() bool {
	return m.pool.opts.Breaker != nil && m.pool.opts.Breaker.IsOpen()
}

// lastFailure returns why the last probe or attempt to connect has failed, or nil if it has succeeded.
func (m *monitor) lastFailure() error {
	if err := m.lastOutcome.Load(); err != nil {
		return *err
	}
	return nil
}
