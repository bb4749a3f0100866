package batch

import (
	"context"
	"runtime"

	"github.com/slotmesh/slotmesh/internal/client/node"
)

// flights has the rounds of a call that are in flight, at most one of each sender. The zero value is for a single
// sender, whose rounds run on the caller's goroutine.
type flights struct {
	count int
	only  *sender // the single sender

	ended  chan flight // nil for a single sender
	cancel context.CancelFunc
}

// A flight is a round that has ended on a goroutine of its own.
type flight struct {
	sender   *sender
	returned bool // false if a function of the user, such as a hook, has panicked or called runtime.Goexit
	panicked any
}

// allowSeveral prepares f for that many senders, and returns the context for their rounds. Call abort afterwards.
func (f *flights) allowSeveral(ctx context.Context, senders int) context.Context {
	f.ended = make(chan flight, senders)
	ctx, f.cancel = context.WithCancel(node.WithParty(ctx))
	return ctx
}

// start sends the next round of s, if it has one.
func (f *flights) start(s *sender) {
	ctx := s.prepareRound()
	if ctx == nil {
		return
	}
	f.count++
	if f.ended == nil {
		f.only = s
		s.requests.send(ctx, s.executor)
		return
	}
	go fly(ctx, s, f.ended)
}

func fly(ctx context.Context, s *sender, ended chan<- flight) {
	result := flight{sender: s}
	defer func() {
		result.panicked = recover()
		ended <- result
	}()
	s.requests.send(ctx, s.executor)
	result.returned = true
}

// await waits until any round has ended, and returns its sender. It repeats a panic of that round on the caller's
// goroutine, where the caller can recover from it.
func (f *flights) await() *sender {
	f.count--
	if f.ended == nil {
		return f.only
	}
	result := <-f.ended
	if result.panicked != nil {
		panic(result.panicked)
	}
	if !result.returned {
		runtime.Goexit()
	}
	return result.sender
}

// abort cancels the rounds that a panic has left in flight. It waits for them, because they use the caller's memory.
func (f *flights) abort() {
	f.cancel()
	for range f.count {
		<-f.ended
	}
}
