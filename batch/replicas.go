package batch

import (
	"context"
	"errors"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// ErrNotReplicated is the cause for a key that was written, but not confirmed as [WithReplicas] requires. Its outcome is Done, so
// Retry does not run it again. The write stays at the master, and usually reaches the replicas later.
var ErrNotReplicated = dispatch.ErrNotReplicated

// WithReplicas makes each write wait until n replicas of its master have it. Otherwise its key fails with [ErrNotReplicated], after
// `timeout` or at the end of the context. A timeout of 0 means no limit, and an n of 0 turns the option off.
//
// Each round trip to a node ends with WAIT, and has that timeout. It takes a connection of its own, as a blocking command does.
// Calls that only read, such as MGet, refuse the option. In [Do] and [Transactions], reads are not confirmed. A command of theirs that
// fails with ErrNotReplicated still has its value.
//
// WAIT counts only what a command has changed. So it proves nothing for a DEL whose key an earlier attempt has deleted.
func WithReplicas(n int, timeout time.Duration) Option {
	return func(o *options) { o.replicas = marks.Replicas{N: n, Timeout: timeout} }
}

// refuseRead returns an error if `op` is a command that no replica could confirm.
func (o *options) refuseRead(op string) error {
	if o.replicas.N == 0 {
		return nil
	}
	if info, ok := command.Lookup(op); ok && info.Flags&command.ReadOnly != 0 {
		return errors.New("WithReplicas is for writes: to read from replicas, use slotmesh.WithReadFrom")
	}
	return nil
}

// awaitingReplicas returns the context for the requests of a call.
func (o *options) awaitingReplicas(ctx context.Context) context.Context {
	if o.replicas.N == 0 {
		return ctx
	}
	return marks.With(ctx, func(m *marks.Marks) { m.Replicas = new(o.replicas) })
}
