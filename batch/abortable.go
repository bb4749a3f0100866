package batch

import (
	"context"
	"runtime"
	"sync"
	"weak"
)

// abortable returns the context for a window of a stream, which `abort` cancels. Call `release` instead if the window has ended.
//
// Hooks may go on using their context, for example to copy writes in the background. So with hooks, `release` cancels nothing.
// Then context.WithCancel does not serve: a parent can last for days, and keeps each child that is never cancelled.
func abortable(parent context.Context, hooked bool) (ctx context.Context, abort, release func()) {
	if !hooked {
		ctx, abort = context.WithCancel(parent)
		return ctx, abort, abort
	}
	f := &follower{Context: parent, done: make(chan struct{})}
	ifUsed := weak.Make(f)
	stop := context.AfterFunc(parent, func() {
		if f := ifUsed.Value(); f != nil {
			f.catchUp()
		}
	})
	unlink := func() { stop() }
	abort = func() { unlink(); f.end(context.Canceled) }
	if _, bounded := parent.Deadline(); bounded { // work in the background may rely on the deadline to end
		return f, abort, func() { runtime.AddCleanup(f, func(unlink func()) { unlink() }, unlink) }
	}
	return f, abort, unlink
}

// A follower is a context that its parent does not keep alive. It notices the parent's end whenever it is used.
// Once it is unlinked, that end does not wake a goroutine that is already waiting.
type follower struct {
	context.Context // the parent

	once sync.Once
	done chan struct{}
	err  error // set before `done` is closed
}

func (f *follower) end(err error) {
	f.once.Do(func() {
		f.err = err
		close(f.done)
	})
}

func (f *follower) catchUp() {
	if err := f.Context.Err(); err != nil {
		f.end(err)
	}
}

func (f *follower) Done() <-chan struct{} {
	f.catchUp()
	return f.done
}

func (f *follower) Err() error {
	select {
	case <-f.Done():
		return f.err
	default:
		return nil
	}
}
