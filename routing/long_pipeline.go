package routing

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/conn"
)

// If a pipeline has many megabytes of commands for one node, the router sends them in portions. It keeps the requests
// and replies of only a few portions in memory. The node also begins to work while the client is still encoding.
//
// The portions give the same guarantee as a single exchange. The node receives the commands in order and without gaps,
// even if the connection fails.

const (
	// portionBytes and portionCommands limit the size of a portion. Within these limits, a portion can reuse the
	// buffers of earlier portions.
	portionBytes    = 256<<10 - 1
	portionCommands = keptEnds

	// maxPortions is the number of portions that may be unanswered. Together they can fill the largest send buffer
	// that Linux uses by default, so they do not limit the speed on a link with a long round trip.
	maxPortions = 16
)

// isLong reports whether e is sent in portions. Portions save memory only if e is larger than maxPortions portions. Such
// an exchange is always too large for a shared connection.
//
// These pipelines are never cut:
//   - One that blocks, because its read timeout is the sum for all commands.
//   - One that must copy its arguments before any reply is decoded: see commandRound.copies.
//   - One with a BinaryMarshaler. Its size is not known, and the user's code must run on the caller's goroutine.
func (e *exchange) isLong() bool {
	if len(e.items) <= maxPortions || e.err != nil || e.wire.Block != 0 { // a portion has at least one command
		return false
	}
	cs, ok := e.round.(*commandRound)
	return ok && !cs.copies && !cs.marshals && cs.fitting(e.items, maxPortions*portionBytes) < len(e.items)
}

// fitting returns how many of the given commands fit into a buffer of the given size, counted from the first.
func (cs *commandRound) fitting(items []int, size int) int {
	for n, i := range items {
		if size -= int(cs.all[i].bytes); size < 0 {
			return n
		}
	}
	return len(items)
}

// sendWithLong is like sendAll, for exchanges of which at least one is long. Each long exchange gets its own goroutine,
// so that a node that hangs does not hold back the portions for other nodes.
func (r *Router) sendWithLong(ctx context.Context, exchanges []*exchange) (failed []*Op) {
	all := exchanges[0].round.(*commandRound)
	var short []*exchange
	var long []*longExchange
	var sending sync.WaitGroup
	for _, e := range exchanges {
		if !e.isLong() {
			short = append(short, e)
			continue
		}
		l := &longExchange{router: r, rest: e, round: *all}
		long = append(long, l)
		sending.Go(func() { l.send(ctx) })
	}
	failed = r.sendAll(ctx, short)
	sending.Wait()
	for _, l := range long {
		all.note(l.round.errAt, l.round.err)
		failed = append(failed, l.failed...)
	}
	return failed
}

// A longExchange sends the commands of a pipeline to one node, in portions.
type longExchange struct {
	router *Router
	round  commandRound // a copy, so that each goroutine notes its errors separately

	// The field `rest` has the commands that nextPortion has not taken yet. It is never submitted. Once rest.err is
	// set, these commands fail without being sent.
	rest *exchange

	conn   *conn.Conn  // the borrowed connection that all unfinished portions use, or nil
	sent   []*exchange // the unfinished portions, oldest first
	failed []*Op
}

// send sends all portions and decodes their replies.
func (l *longExchange) send(ctx context.Context) {
	r, rest := l.router, l.rest
	rest.round, rest.recovered = &l.round, rest.node.Recoveries.Load()
	if r.count(rest); !rest.begun.IsZero() {
		r.stats.countSlots(rest)
		rest.begun = time.Time{} // the duration of a long exchange is no latency
	}
	for len(rest.items) > 0 && rest.err == nil {
		if len(l.sent) == maxPortions {
			l.finishOldest(ctx)
		} else if rest.err = ctx.Err(); rest.err == nil {
			l.submit(ctx, l.nextPortion())
		}
	}
	l.finishAll(ctx)
	if len(rest.items) > 0 {
		l.failed = r.finish(ctx, rest, l.failed)
	}
}

// nextPortion moves the next commands from l.rest to a new exchange.
func (l *longExchange) nextPortion() *exchange {
	rest := l.rest
	n := max(1, l.round.fitting(rest.items[:min(len(rest.items), portionCommands)], portionBytes))
	e := l.router.exchanges.get(rest.node)
	e.round, e.recovered, e.borrow = rest.round, rest.recovered, true
	e.items, rest.items = append(e.items, rest.items[:n]...), rest.items[n:]
	e.wire.NeverWithdrawn = true
	return e
}

// submit submits the portion e behind the earlier ones. If that fails, e and all later commands fail.
func (l *longExchange) submit(ctx context.Context, e *exchange) {
	if l.conn == nil {
		if e.start(); e.opens() {
			l.router.stats.waited.Add(1)
		}
	} else if e.encode(); e.err == nil {
		e.noteHugeRequest()
		l.submitBehind(ctx, e)
	}
	if e.connect(ctx); e.err != nil {
		l.rest.err = e.err
		l.failed = l.router.finish(ctx, e, l.failed)
		return
	}
	e.isPortion = true
	l.conn, l.sent = e.conn, append(l.sent, e)
}

// submitBehind submits the encoded portion e to the connection of the earlier portions.
//
// The connection may refuse e, for example because the client is reconnecting. Then e moves to a new connection, but
// only after all earlier commands have run. If one of them has to be sent again, e must not overtake it, so e fails.
func (l *longExchange) submitBehind(ctx context.Context, e *exchange) {
	err := l.conn.Submit(e.wire)
	for err == conn.ErrFull && len(l.sent) > 0 {
		if l.finishOldest(ctx); l.conn != nil {
			err = l.conn.Submit(e.wire)
		}
	}
	if err == nil {
		e.conn = l.conn
		return
	}
	switch l.finishAll(ctx); {
	case l.rest.err != nil:
		e.err = l.rest.err
	case slices.ContainsFunc(l.failed, mayBeSentAgain):
		e.err = errBehindRetry
	default:
		e.choose()
		e.submit()
	}
}

var errBehindRetry = errors.New("the connection has closed, and an earlier command of the pipeline has not run")

// mayBeSentAgain reports whether the router may send op again after its first attempt has failed.
func mayBeSentAgain(op *Op) bool {
	rule := &rules[op.res.fault]
	return !op.res.executed && (rule.retry || rule.follow)
}

// finishOldest waits for the replies to the oldest portion and decodes them. If replies are missing, it closes the
// connection and finishes all portions.
func (l *longExchange) finishOldest(ctx context.Context) {
	n := 1
	if broken := l.sent[0].wait(ctx); broken != nil {
		l.rest.err = cmp.Or(l.conn.Err(), broken)
		for _, e := range l.sent[1:] {
			_ = e.wait(ctx) // returns at once, for the same reason
		}
		l.giveBack() // closes the connection, so that finish can tell which commands were never written
		n = len(l.sent)
	}
	for _, e := range l.sent[:n] {
		l.failed = l.router.finish(ctx, e, l.failed)
	}
	l.sent = slices.Delete(l.sent, 0, n)
}

// finishAll finishes all portions that were sent, and gives back the connection.
func (l *longExchange) finishAll(ctx context.Context) {
	for len(l.sent) > 0 {
		l.finishOldest(ctx)
	}
	l.giveBack()
}

func (l *longExchange) giveBack() {
	if l.conn != nil {
		l.rest.node.Pool.GiveBack(l.conn)
		l.conn = nil
	}
}
