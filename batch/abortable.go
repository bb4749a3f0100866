package batch

import "context"

// abortable returns the context for the windows of a stream, which `abort` cancels. Call `release` instead if all have ended.
// They share one, because a parent with a distant deadline keeps each of its children until then.
//
// Hooks may go on using their context, for example to copy writes in the background. So with hooks, `release` cancels nothing.
func abortable(parent context.Context, hooked bool) (ctx context.Context, abort, release func()) {
	_, endsAnyway := parent.Deadline()
	if !hooked || endsAnyway {
		ctx, abort = context.WithCancel(parent)
		if hooked {
			return ctx, abort, func() {}
		}
		return ctx, abort, abort
	}
	// The parent may last as long as the process, and would keep each child of context.WithCancel that is never cancelled.
	f := &follower{parent: parent}
	f.Context, f.cancel = context.WithCancelCause(context.WithoutCancel(parent))
	unlink := context.AfterFunc(parent, f.catchUp)
	release = func() { unlink() }
	return f, func() { release(); f.cancel(nil) }, release
}

// A follower is a context that its parent need not know. It notices the parent's cancellation whenever it is used.
// After `release`, that cancellation does not wake a goroutine that is already waiting.
type follower struct {
	context.Context
	cancel context.CancelCauseFunc
	parent context.Context // has no deadline
}

func (f *follower) catchUp() {
	if f.parent.Err() != nil {
		f.cancel(context.Cause(f.parent))
	}
}

func (f *follower) Done() <-chan struct{} {
	f.catchUp()
	return f.Context.Done()
}

func (f *follower) Err() error {
	f.catchUp()
	return f.Context.Err()
}
