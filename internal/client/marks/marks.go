// Package marks has the hidden arguments of a call. They travel in its context, because they must pass the user's hooks, which
// hand on only a context and commands.
//
// A derived context inherits all marks. A hook may send commands of its own with the context that it gets, so a mark that
// concerns only some commands names them.
package marks

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/conn"
)

// Marks are the hidden arguments of a call. The zero value is an ordinary call.
type Marks struct {
	// Users set these, with the functions of the same names in package slotmesh.

	MaxWait       time.Duration // limits the time for retries; 0: no mark; negative: no retries
	MaxAge        time.Duration // limits the age of cached replies; 0: no mark; negative: the cache is not used
	ReadFrom      uint8         // a routing.ReadFrom, if HasReadFrom is set
	HasReadFrom   bool
	WriteGrace    time.Duration // how long a sent write or pop outlasts the context, if HasWriteGrace is set
	HasWriteGrace bool
	// Idempotent says that the commands are safe to run twice. Users cannot remove this mark. The client removes it for those of
	// its own commands that must never run twice.
	Idempotent bool

	// Earlier yields the commands that have run in earlier rounds of an idempotent call. See WithEarlier.
	Earlier iter.Seq[redis.Cmder]

	// Expendable says that a failover may lose the writes, so they do not wait for one. The locks and values of a Loader are such
	// writes: their loss costs only a query.
	Expendable bool
	// ManyCallers marks a pipeline that an auto-pipeliner has collected. One caller's write must not take the reads of all others
	// from the replicas.
	ManyCallers bool
	// Unhedged marks a pipeline whose reads must come from the masters while these are available.
	Unhedged bool
	// SkipsReplicas keeps a command for all nodes, such as CONFIG SET, from the replicas. A bridge sets it within ForEachMaster.
	SkipsReplicas bool

	// These belong to package batch.

	// Batch marks a pipeline that only carries a batch through the hooks. Unlike other pipelines it uses the cache, and the
	// replies to the parts of its commands do not add up.
	Batch bool
	// Gets are GETs that must answer like MGET before hooks see their results. A batch reads a single key with GET, which is
	// cheaper. For a key of another type, GET has the error WRONGTYPE, where MGET reports a missing key. That is no failure of the
	// batch, so it must not appear as one in spans and metrics.
	Gets []redis.Cmder
	// Placed marks a pipeline that is one part of a larger call, whose reads were placed as a whole. It has the command.Identity
	// of each command of the pipeline, and says whether that command must run at the master.
	Placed map[any]bool
	// Divisible is the command.Identity of a multi-key command within one slot that need not be atomic. The router treats it like
	// a cross-slot command: while the slot moves, it sends the keys one by one, and does not wait until they are on one node.
	Divisible  any
	CallGroup  *CallGroup
	SharedWait *SharedWait
	Replicas   *Replicas

	// Hooked is a *dispatch.HookedKeys until its call begins, and then the *dispatch.HookedCall. dispatch.EnterHooks hides it
	// from the calls of a hook.
	Hooked any
	// HeldBy is the *lifetime.Lifetime whose shutdown lets the call run, because it is a part of a running one.
	HeldBy any
	// Budget adds up the replies to all calls that make up one read.
	Budget *conn.ReplyBudget
	// Iteration is the *slotscan.Iteration that the SCAN commands of an iterator continue.
	Iteration any
}

// Replicas are the arguments of batch.WithReplicas.
type Replicas struct {
	N       int
	Timeout time.Duration
}

// ReadMaster is the value of Marks.ReadFrom for routing.ReadMaster.
const ReadMaster = 0

type key struct{}

var none Marks

// Of returns the marks of ctx, and never nil. The caller must not change them.
func Of(ctx context.Context) *Marks {
	if m, ok := ctx.Value(key{}).(*Marks); ok {
		return m
	}
	return &none
}

// With returns a context whose marks are a copy of those of ctx, after `change` has changed that copy.
func With(ctx context.Context, change func(*Marks)) context.Context {
	c := &marked{ctx, *Of(ctx)}
	change(&c.marks)
	return c
}

// WithEarlier returns the context for a later round of a call. If the call is idempotent, the router then repeats no write that needs
// one of the earlier commands. It reads them only after a reply was lost.
func WithEarlier(ctx context.Context, cmds iter.Seq[redis.Cmder]) context.Context {
	if !Of(ctx).Idempotent {
		return ctx
	}
	return With(ctx, func(m *Marks) { m.Earlier = cmds })
}

// marked does with one allocation what context.WithValue would do with two.
type marked struct {
	context.Context
	marks Marks
}

// Value implements context.Context.
func (c *marked) Value(k any) any {
	if _, ok := k.(key); ok {
		return &c.marks
	}
	return c.Context.Value(k)
}

// String keeps the marks out of the text of a context, because they refer to commands with their arguments.
func (c *marked) String() string { return fmt.Sprintf("%v.WithValue(slotmesh)", c.Context) }
