package routing

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/compose"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/slotscan"
)

// Package compose runs the commands that consist of other requests. This file hands it such a command, and sends its requests.

// wholeClusterError means that a command, such as FLUSHALL, must run on several nodes and cannot be sent to just one.
type wholeClusterError struct{ info *command.Info }

func (e *wholeClusterError) Error() string {
	return fmt.Sprintf("%v: %s runs on several nodes, so it cannot be a part of a transaction or a single op", ErrUnsupported, command.Spaced(e.info.Name))
}

func (e *wholeClusterError) Unwrap() error { return ErrUnsupported }

// A procedure runs a command whose requests depend on each other. It stores the reply in the command, but not the error.
type procedure func(*Router, context.Context, redis.Cmder) error

// procedure returns the procedure that runs cmd, or nil.
func (u unroutable) procedure(cmd redis.Cmder) procedure {
	switch info := u.wholeCluster(); {
	case errors.Is(u.err, ErrCrossSlot) && (cmd.Name() == "xread" || cmd.Name() == "xreadgroup"):
		return func(r *Router, ctx context.Context, cmd redis.Cmder) error { return r.readStreams(ctx, cmd, u.keys) }
	case info == nil:
		return nil
	case info.Name == "scan":
		return (*Router).scan
	case info.Name == "randomkey":
		return func(r *Router, ctx context.Context, cmd redis.Cmder) error { return r.composed.RandomKey(ctx, cmd) }
	case info.Request == command.AllNodes && !compose.RunsOnMasters(info) && compose.CanCombine(cmd, info.Response):
		return func(r *Router, ctx context.Context, cmd redis.Cmder) error {
			return r.composed.OnAllNodes(ctx, cmd, info)
		}
	default:
		return nil
	}
}

// runProcedure runs a command for which o.procedure is not nil. Shutdown waits until the whole command has ended.
func (r *Router) runProcedure(ctx context.Context, cmd redis.Cmder, u unroutable) error {
	held, release, err := r.Hold(ctx)
	if err == nil {
		defer release()
		if noMap := r.awaitSlotMap(held); noMap != nil {
			err = refuse(cmd, noMap)
		} else {
			err = u.procedure(cmd)(r, held, cmd)
		}
	}
	if err != nil && !isReply(err) && !errors.As(err, new(*Error)) {
		err = refuse(cmd, err)
	}
	cmd.SetErr(err)
	return err
}

// scan runs the command SCAN over the whole cluster.
func (r *Router) scan(ctx context.Context, cmd redis.Cmder) error {
	args, err := slotscan.ParseArgs(cmd.Args())
	if err != nil {
		return err
	}
	page, err := r.composed.Scan(ctx, args)
	if err == nil {
		return slotscan.SetReply(cmd, page.Keys, page.Next)
	}
	if denied, ok := errors.AsType[*permissionError](err); ok && ctx.Err() == nil {
		err = denied.asPartOf("scan")
	}
	failure := Error{Slot: AnySlot, Outcome: NotExecuted, Err: err}
	if e, ok := errors.AsType[*Error](err); ok {
		failure = *e
	}
	if !r.servers.Rules().Slots && isFinalReply(failure.Err) {
		return failure.Err // without slots there is one server, so return its error reply unchanged
	}
	failure.Op = "scan"
	return &failure
}

// moveScanToMaster prepares a command of a transaction or of Watch, whose cursors the router does not translate.
// Such a command runs at the master, as does a page in a pipeline that writes. So a scan that began at a replica can start again there.
func (r *Router) moveScanToMaster(name string, cmd redis.Cmder) {
	if r.servers.Rules().ReplicasHaveAllKeys {
		slotscan.LeaveReplica(name, cmd.Args())
	}
}

// splitByNode splits a command that concerns all masters.
func (r *Router) splitByNode(ctx context.Context, cmd redis.Cmder, info *command.Info) (split, error) {
	if err := r.awaitSlotMap(ctx); err != nil {
		return split{}, err
	}
	plan, err := r.composed.OnMasters(ctx, cmd, info, masterFlags(info))
	if err == nil && len(plan.Requests) == 0 {
		err = ErrUncovered
	}
	return r.splitAs(ctx, plan), err
}

// masterFlags returns the flags with which each master gets a command.
func masterFlags(info *command.Info) dispatch.Flags {
	return dispatch.FlagsOf(info.Flags) &^ dispatch.FromReplica
}

// splitAs returns the split that carries out a plan.
func (r *Router) splitAs(ctx context.Context, plan compose.Plan) split {
	if len(plan.Requests) == 0 {
		return split{}
	}
	ops := r.opsFor(ctx, plan.Requests)
	return split{ops: ops, finish: func() error {
		storeResults(plan.Requests, ops)
		return plan.Finish()
	}}
}

func (r *Router) opsFor(ctx context.Context, requests []*compose.Request) []*operation {
	ops := make([]*operation, len(requests))
	for i, q := range requests {
		op := newOp(q.Cmd, q.Slot, q.Flags)
		if q.Locates || q.Once {
			op.state().once = q.Once // an op that has a state records its node and its attempts
		}
		if q.Node != nil || q.Prefers != nil {
			op.rare = &rareState{only: q.Node, identifies: q.Identifies, restarted: q.Restarted}
		}
		if q.Prefers != nil && r.readsFromReplicas(ctx) {
			op.Flags, op.rare.prefers = op.Flags|dispatch.FromReplica|listing, q.Prefers
		}
		ops[i] = op
	}
	return ops
}

func storeResults(requests []*compose.Request, ops []*operation) {
	for i, q := range requests {
		q.Err, q.Outcome = ops[i].Err, compose.Outcome(ops[i].Outcome)
		if s := ops[i].retry; s != nil {
			q.Addr, q.Attempts = s.addr, s.attempts
			if s.runID != nil {
				q.RunID = *s.runID
			}
		}
	}
}

// composeRouter is the compose.Router of a Router.
type composeRouter struct{ *Router }

func (r composeRouter) Run(ctx context.Context, requests ...*compose.Request) error {
	ops := r.opsFor(ctx, requests)
	err := r.runGiven(ctx, ops)
	storeResults(requests, ops)
	return err
}

func (composeRouter) Classify(err error) compose.Failure {
	return compose.Failure{
		Outcome: compose.Outcome(OutcomeOf(err)), SafeToRetry: SafeToRetry(err), Transient: isTransient(err),
		Final: isFinalReply(err), Unavailable: isFinal(err), Text: replyText(err),
	}
}

func (composeRouter) Fail(name string, outcome compose.Outcome, cause error) error {
	return &Error{Op: name, Slot: AnySlot, Outcome: Outcome(outcome), Err: cause}
}

func (composeRouter) PartlyRun(err error) error { return asPartlyRun(err) }

// isFinalReply reports whether err is an error reply that neither a retry nor a redirection avoids.
func isFinalReply(err error) bool {
	err = withoutDoubt(err)
	if !isReply(err) {
		return false
	}
	fault := parseReply(err.Error()).fault
	return fault == FaultReply || fault == FaultRefused
}
