//go:build integration

package optionwalk

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

// A worker repeats the call of a cell, with slotmesh or with go-redis. It makes one call at a time.
type worker struct {
	cell
	control bool
	site    *site
	helper  *slotmesh.Client
	client  func() redis.UniversalClient // creates the client at the first call
	key     string
	pause   time.Duration // between two calls, on average

	turn         int  // number of the current call
	counts       bool // the warm-up is over
	hasSucceeded bool // the last call has
	inDoubt      bool // a write has failed, and may still run
	score        score
	lastCall     atomic.Pointer[time.Time] // beginning of the last call that has ended

	// Only some calls use these.
	ledger       workload.Ledger
	taken        []string
	subscription *redis.PubSub
	loader       *slotmesh.Loader[string, string]
	row          atomic.Pointer[string]
	runs         func() (atMaster, elsewhere int)
}

func (w *worker) own() *slotmesh.Client { return w.client().(*slotmesh.Client) }

// attempt makes one call, and reports whether it has succeeded.
func (w *worker) attempt() bool {
	ctx, cancel := context.Background(), func() {}
	if deadline := w.option.deadline; deadline > 0 {
		if w.call.waits {
			deadline += patience
		}
		ctx, cancel = context.WithTimeout(ctx, deadline)
	}
	defer cancel()
	w.turn++
	begun := time.Now()
	err := w.call.do(ctx, w)
	w.lastCall.Store(&begun)
	w.hasSucceeded = err == nil
	if w.counts && err != errNotFed {
		w.score.calls++
		w.note(kindOf(err), err)
	}
	return err == nil
}

func (w *worker) hasCalledSince(t time.Time) bool {
	last := w.lastCall.Load()
	return last != nil && last.After(t)
}

// note records a flaw, unless err is nil.
func (w *worker) note(k kind, err error) {
	if err != nil {
		w.score.add(flaw{cell: w.cell, kind: k, text: err.Error()}, w.control)
	}
}

func kindOf(err error) kind {
	switch {
	case errors.Is(err, errWrongValue):
		return wrongValue
	case errors.As(err, new(unknownWriteError)):
		return unknownWrite
	default:
		return failedCall
	}
}

func (w *worker) rest() {
	pause := w.pause
	if !w.counts {
		pause = 10 * ms
	} else if w.call.costly {
		pause *= 2
	}
	time.Sleep(pause/2 + rand.N(pause))
}

// An unknownWriteError is the error of a write whose reply is missing.
type unknownWriteError struct{ error }

func (e unknownWriteError) Unwrap() error { return e.error }

// wrote takes the error of a write, and marks it if the reply is missing.
func (w *worker) wrote(err error) error {
	if err == nil || slotmesh.OutcomeOf(err) != slotmesh.Unknown {
		return err
	}
	w.inDoubt = true
	lacksReply := !strings.Contains(err.Error(), "not executed") && !redis.IsOOMError(err) // a call is also Unknown if only a part of it has run
	if partial, ok := errors.AsType[*batch.PartialError](err); ok {
		lacksReply = false
		for _, failed := range partial.Failed {
			lacksReply = lacksReply || failed.Outcome == slotmesh.Unknown
		}
	}
	if lacksReply {
		return unknownWriteError{err}
	}
	return err
}

// beginWrite enters a write in the ledger.
func (w *worker) beginWrite() (id string, end func(error)) {
	id, record := w.ledger.Begin("")
	return id, func(err error) {
		if err != nil && slotmesh.OutcomeOf(err) == slotmesh.Done {
			err = errors.ErrUnsupported // a script that has failed may have written or not, so record an unknown outcome
		}
		record(err)
	}
}

// knowsState reports whether the worker's keys must have what it has last written.
func (w *worker) knowsState() bool { return !w.inDoubt && !w.losesWrites() }

// fresh returns the context for a read that must see the last write.
func (w *worker) fresh(ctx context.Context) context.Context {
	if w.mayBeStale() {
		return slotmesh.WithReadFrom(ctx, slotmesh.ReadMaster)
	}
	return ctx
}

// audit compares what the worker was told with what the servers have done.
func (w *worker) audit() {
	if w.runs != nil {
		atMaster, elsewhere := w.runs()
		if atMaster+elsewhere > 1 {
			w.note(repeatedRead, errors.New("the script has run more than once"))
		}
		if from := w.option.readFrom(); atMaster > 0 && (from == slotmesh.ReadReplica || from == slotmesh.PreferReplica) {
			w.note(readAtMaster, errors.New("the script has run at the master"))
		}
	}
	if w.call.stored == nil || w.control {
		return
	}
	stored := w.call.stored(w)
	if w.call.waits && w.losesWrites() { // if the servers lose a pop, its element comes again
		slices.Sort(stored)
		stored = slices.Compact(stored)
	}
	err := w.ledger.Check(stored)
	isLost := err != nil && strings.HasSuffix(err.Error(), "is lost")
	switch {
	case isLost && (w.losesWrites() || (w.call.waits && w.inDoubt)): // a pop whose reply is lost has taken its element
	case isLost, w.call.waits: // an element that comes twice shows a lost pop
		w.note(lostWrite, err)
	default:
		w.note(wrongWrite, err)
	}
}
