package routing

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/placement"
)

type maxWaitKey struct{}

// noWait is the value of Attempt.MaxWait that disables retries.
const noWait time.Duration = -1

// WithMaxWait returns a context that limits the retry time of each call to d. If d is -1, there is no limit. If d
// is 0 or any other negative value, there are no retries.
//
// The limit overrides Policy.MaxWait, and applies even if ctx has a later deadline. Unlike a deadline, the limit
// does not interrupt an attempt.
func WithMaxWait(ctx context.Context, d time.Duration) context.Context {
	switch {
	case d == -1:
		d = NoDeadline
	case d <= 0:
		d = noWait
	}
	return context.WithValue(ctx, maxWaitKey{}, d)
}

// maxWaitOf returns the limit that WithMaxWait has stored in ctx, or 0 if there is none. The result is used as
// Attempt.MaxWait.
func maxWaitOf(ctx context.Context) time.Duration {
	d, _ := ctx.Value(maxWaitKey{}).(time.Duration)
	return d
}

// shorten lowers a.MaxWait, if necessary, so that the total retry time is at most d.
func (p Policy) shorten(a *Attempt, d time.Duration) {
	if d-a.Waited < p.waitLeft(*a) {
		a.MaxWait = d
	}
}

// replicaPatience is how long a read waits for a replica if the shard has no replicas. Waiting helps after a planned
// failover: the former master is briefly missing from the slot map, and then returns as a replica.
const replicaPatience = 500 * time.Millisecond

// tlsPatience is how long a call keeps retrying after a TLS error. The time is short, because the cause is usually a
// wrong configuration, which retries cannot fix. It is not zero, because a certificate rotation can cause brief
// errors.
const tlsPatience = 4 * time.Second

// patientWait is the default of MaxWait. With at least that, a call also waits for a connection that is merely slow, as it
// would with go-redis. Who sets less prefers an error.
const patientWait = 4 * time.Second

// limitWait applies Options.NoStandaloneWait to the context of a call that has failed.
func (r *Router) limitWait(ctx context.Context) context.Context {
	if r.servers.Rules().NeverWaits && maxWaitOf(ctx) == 0 {
		return WithMaxWait(ctx, 0)
	}
	return ctx
}

// limitWaitFor is like limitWait, for a call that has found the node n unavailable. n may be nil.
func (r *Router) limitWaitFor(ctx context.Context, n *node.Node) context.Context {
	if n == nil || maxWaitOf(ctx) != 0 {
		return r.limitWait(ctx)
	}
	if n.Pool.MayBePaused(r.config.LongestPause) {
		return WithMaxWait(ctx, -1) // for this attempt only
	}
	if r.policy.MaxWait >= patientWait && (timeLeft(ctx) == NoDeadline || r.servers.Rules().NeverWaits) {
		if longer := r.policy.MaxWait + n.Pool.Patience(); longer > r.policy.MaxWait { // false after an overflow
			return WithMaxWait(ctx, longer)
		}
	}
	return r.limitWait(ctx)
}

// nextStep determines how long op may wait, and then asks the policy what to do after the failed attempt.
func (r *Router) nextStep(ctx context.Context, op *Op, a Attempt, now time.Time) Step {
	s := op.retry
	if s.outOfOrder || s.once || s.cuts >= maxCuts && r.policy.MaxRetries == NoRetryLimit {
		step := Policy{}.Next(a)
		return Step{Action: Stop, Outcome: step.Outcome, Refresh: step.Refresh}
	}
	var unavailable *node.Node
	if a.Fault == FaultNodeDown {
		unavailable = s.node
	}
	a.MaxWait = maxWaitOf(r.limitWaitFor(ctx, unavailable))
	if !s.waitsSince.IsZero() {
		a.Waited = now.Sub(s.waitsSince)
	}
	d, short := r.shortWait(op)
	if brief, old := r.outageWait(op, a, unavailable); old {
		d, short = brief, true
		unavailable.Pool.ProbeSoon()
	}
	if short {
		r.policy.shorten(&a, d)
	}
	var step Step
	if shared, ok := ctx.Value(sharedWaitKey{}).(*SharedWait); ok && d != noWait {
		step, s.postponed = shared.next(r.policy, a, s.addr)
	} else {
		step = r.policy.Next(a)
	}
	if short || s.postponed {
		step.TooLong = false // a shorter internal limit has ended the wait, so the error must not name MaxWait as the cause
	}
	if s.waitsSince.IsZero() && (step.Pause > 0 || step.Spends) {
		s.waitsSince = now
	}
	return step
}

// shortWait returns a shorter time limit for the retries of op, if op failed for a reason that waiting is unlikely to
// fix:
//   - The shard has no replica.
//   - The required node has left the cluster.
//   - TLS failed.
//
// For all other failures, ok is false.
func (r *Router) shortWait(op *Op) (d time.Duration, ok bool) {
	snap := r.servers.Snapshot()
	switch {
	case op.res.err == ErrNoReplica && len(snap.Nodes) == len(snap.Masters):
		return noWait, true
	case op.res.err == ErrNoReplica:
		return replicaPatience, true
	case op.res.err == errNodeLeft && op.only() != nil:
		return noWait, true
	case !op.res.answered && node.IsTLSError(op.res.err):
		return tlsPatience, true
	default:
		return 0, false
	}
}

// longestFailover is how long calls hope for a replica to take over. It is twice the default cluster-node-timeout.
const longestFailover = 30 * time.Second

// outageWait applies slotmesh.Retry.OutageWait to an op that has found the node n unavailable. n may be nil.
//
// A call waits in the hope that the outage is short. If the outage is already longer than the call may wait, that hope is
// poor, and the caller needs its time for a fallback.
func (r *Router) outageWait(op *Op, a Attempt, n *node.Node) (brief time.Duration, old bool) {
	left := min(a.Left, r.policy.waitLeft(a))
	if n == nil || r.config.OutageWait <= 0 || a.MaxWait != 0 || op.Block != 0 || left <= 0 || left > endless {
		return 0, false
	}
	hope := a.Waited + left
	brief = min(r.config.OutageWait, hope/4)
	snap := r.servers.Snapshot()
	shard, isMaster := snap.Index[n.Addr]
	if mayBeReplaced := !isMaster || len(snap.Shards[shard]) > 1 || snap.Rules.DemotesFromOutside; mayBeReplaced {
		hope = max(hope, longestFailover)
	}
	return brief, n.Pool.Outage()-a.Waited+brief > hope
}

// A waitError means that a call gave up after MaxWait. It wraps the error of the last attempt.
type waitError struct{ last error }

func (e waitError) Error() string {
	return fmt.Sprintf("gave up waiting (see slotmesh.Options.Retry.MaxWait and slotmesh.WithMaxWait): %v", e.last)
}

func (e waitError) Unwrap() error { return e.last }

// queryRetries counts one call's retries of a shared query. A query is shared if several calls wait for it, as for the
// first load of the slot map. Each call has its own count, because the limits of the Policy apply to each call
// separately.
type queryRetries struct {
	count int
	since time.Time // time of the first failure
}

// next decides whether and when to retry a failed query. It also returns the time when MaxWait expires.
//
// These retries do not use the retry budget, because next reports every failure to the Policy as FaultNodeDown.
func (q *queryRetries) next(ctx context.Context, p Policy) (step Step, end time.Time) {
	now := time.Now()
	if q.since.IsZero() {
		q.since = now
	}
	a := Attempt{
		Fault: FaultNodeDown, Retries: q.count, Rand: rand.Float64(),
		Left: timeLeft(ctx), Waited: now.Sub(q.since), MaxWait: maxWaitOf(ctx),
	}
	q.count++
	return p.retry(Step{}, a), now.Add(p.waitLeft(a))
}

// timeLeft returns the time until the deadline of ctx, or NoDeadline.
func timeLeft(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return NoDeadline
	}
	return time.Until(deadline)
}

type nodeFault struct {
	addr  string
	fault Fault
}

type sharedWaitKey struct{}

// postponeAfter is how long one call of a batch may retry, if the batch has a deadline. Requests that still fail after
// this time are postponed to the end of the batch.
const postponeAfter = time.Second

// otherNodePatience limits the retries of a batch that has already given up on the same Fault at another node. For
// example, a batch gives up because node A keeps replying LOADING. If node B then replies LOADING too, the batch
// retries for only this long.
const otherNodePatience = 100 * time.Millisecond

type postponedError struct{ error }

func (e postponedError) Unwrap() error { return e.error }

// next asks the policy what to do after a failed attempt at addr. It allows less retry time than usual if the batch
// has a deadline, or if the batch has already given up on the same Fault.
func (w *SharedWait) next(p Policy, a Attempt, addr string) (step Step, postponed bool) {
	untilDeadline := a.Left != NoDeadline && p.MaxRetries == NoRetryLimit && p.waitLeft(a) >= a.Left
	if untilDeadline {
		p.shorten(&a, min(postponeAfter, a.Waited/2+a.Left/2))
	}
	if w.gaveUp[a.Fault].Load() {
		p.shorten(&a, otherNodePatience)
		if _, same := w.gaveUpAt.Load(nodeFault{addr, a.Fault}); same {
			a.MaxWait = noWait
		}
	}
	if step = p.Next(a); step.TooLong {
		w.gaveUpAt.Store(nodeFault{addr, a.Fault}, true)
		w.gaveUp[a.Fault].Store(true)
		w.postponed.CompareAndSwap(false, untilDeadline)
	}
	return step, step.TooLong && untilDeadline
}

// A reservation is one token from a node's retry budget. One token is enough for all ops that failed on this node in
// the same round.
type reservation struct {
	node *node.Node // nil if the attempt reached no node
	wait time.Duration
	used bool
}

// The method `reservation` returns this round's token from the retry budget of the node n. The first call for a node
// reserves the token. n may be nil.
func (v *verdict) reservation(n *node.Node) *reservation {
	for _, res := range v.reserved {
		if res.node == n {
			return res
		}
	}
	res := &reservation{node: n}
	if n != nil {
		var ok bool
		res.wait, ok = n.Retries.Reserve(v.now)
		if !ok {
			res.wait = NoBudget
		}
	}
	v.reserved = append(v.reserved, res)
	return res
}

// giveBack returns unused tokens to the retry budgets.
func (v *verdict) giveBack() {
	for _, res := range v.reserved {
		if res.node != nil && !res.used && res.wait != NoBudget {
			res.node.Retries.GiveBack()
		}
	}
}

// mayWait reports whether the call c may wait for the unavailable node n. It returns false if too many calls are
// waiting: see Options.MaxWaiting.
//
// After mayWait has returned true, c counts as waiting until one of these things happens:
//   - c ends.
//   - c sends a blocking command to an available node.
//   - mayWait rejects c at a later retry. This is possible because the limit can shrink.
func (r *Router) mayWait(c *call, n *node.Node) bool {
	enter := r.waitLimit.Enter
	if c.waits {
		enter = r.waitLimit.Stay
	}
	masters := r.servers.Snapshot().Masters
	hasHealthyShards := len(masters) > 1 && slices.ContainsFunc(masters, (*node.Node).IsUp)
	c.waits = enter(hasHealthyShards && n.Pool.LongUnavailable())
	c.rejected = !c.waits
	return c.waits
}

// hasOtherNode reports whether the next attempt of op can go to an available node, so that op does not have to wait for
// the node of its last attempt.
func (r *Router) hasOtherNode(c *call, op *Op) bool {
	snap := r.servers.Snapshot()
	if target, _ := op.target(); target != "" || op.only() != nil {
		return false
	}
	nodes := snap.Masters
	if op.Slot != AnySlot {
		switch shard := snap.Slots.Index(uint16(op.Slot)); {
		case shard < 0:
			return false
		case c.reads == ReadMaster || op.Flags&FromReplica == 0:
			nodes = snap.Shards[shard][:1]
		case c.reads == ReadReplica:
			nodes = snap.Shards[shard][1:]
		default:
			nodes = snap.Shards[shard]
		}
	}
	return slices.ContainsFunc(nodes, func(n *node.Node) bool { return n != op.retry.node && n.IsUp() })
}

// leaveBeforeBlocking stops counting the call c towards Options.MaxWaiting if c is about to send a blocking command to
// an available node.
//
// Otherwise a BLPOP that blocks for days would count as waiting all that time, and other calls could be rejected
// because of it.
func (r *Router) leaveBeforeBlocking(c *call, snap *placement.Snapshot, due opRound) {
	for i := 0; c.waits && i < len(due); i++ {
		if due[i].Block == 0 {
			continue
		}
		to := due.route(i)
		if n, err := r.node(snap, r.place(snap, &to, c), &to); err == nil && n.IsUp() {
			r.waitLimit.Leave()
			c.waits = false
		}
	}
}

// leaveWaitLimit is called when the call c ends. If c was waiting for an unavailable node, leaveWaitLimit removes c
// from the count of waiting calls.
//
// If c was rejected because too many calls were waiting, and such rejections are very frequent, leaveWaitLimit sleeps
// for a moment. This keeps callers that retry in a loop from using up the CPU.
func (r *Router) leaveWaitLimit(ctx context.Context, c *call) {
	if c.waits {
		r.waitLimit.Leave()
	} else if c.rejected {
		if pause := r.waitLimit.RejectionPause(); pause > 0 {
			_ = r.life.Wait(ctx, time.Now().Add(pause), nil)
		}
	}
}
