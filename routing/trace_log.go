package routing

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/slotmap"
)

// LogTrace returns a [Trace] that logs events, with attribute names in snake_case. You may change it, or combine it by
// [Trace.With].
//
//   - Warn: suspect, down or foreign nodes; replicas with a malformed address; a replaced cluster; failed slot map loads; slow
//     calls; failed calls, with their first failure's [Outcome]; refused key tracking; refused Sentinel subscriptions; replies
//     that were out of sync
//   - Info: recovered nodes; slot map changes
//   - Debug: redirections; retries; slot map loads; circuit breaker changes; cache changes
//
// It never logs keys, values, other arguments, unknown words of error replies, or cache reads. A warning about a call, a load
// or the cache is written at once. Its repeats for one node and cause become one line every 10 s: the slowest, with their
// number in "repeats".
func LogTrace(to *slog.Logger) *Trace {
	l := traceLog{to, &repeats{recent: make(map[warning]*repeated)}}
	l.repeats.write = func(message string, attrs ...slog.Attr) { l.log(slog.LevelWarn, message, attrs...) }
	return &Trace{
		Redirect:    l.redirect,
		Retry:       l.retry,
		Refresh:     l.refresh,
		MapChanged:  l.mapChanged,
		Suspect:     func(c NodeChange) { l.nodeChange(slog.LevelWarn, "node is suspect", c) },
		NodeDown:    func(c NodeChange) { l.nodeChange(slog.LevelWarn, "node is down", c) },
		NodeUp:      func(c NodeChange) { l.nodeChange(slog.LevelInfo, "node is up", c) },
		Breaker:     l.breaker,
		ForeignNode: l.foreignNode,
		NewCluster:  l.newCluster,
		CacheChange: l.cacheChange,
		Slow:        l.slow,
		Failed:      l.failed,
		logs:        []*repeats{l.repeats},

		SentinelRefused: func(c NodeChange) { l.nodeChange(slog.LevelWarn, "Sentinel refuses the subscription to its events", c) },
	}
}

// traceLog logs the events of a Trace.
type traceLog struct {
	to      *slog.Logger
	repeats *repeats
}

func (l traceLog) log(level slog.Level, what string, attrs ...slog.Attr) {
	l.to.LogAttrs(context.Background(), level, "slotmesh: "+what, attrs...)
}

func (l traceLog) redirect(r Redirect) {
	kind := FaultMoved
	if r.Ask {
		kind = FaultAsk
	}
	l.log(slog.LevelDebug, "redirected",
		slog.String("kind", kind.String()), opAttr(r.Op), slog.Int("slot", int(r.Slot)),
		slog.String("from", r.From), slog.String("to", r.To), slog.Int("hop", r.Hop))
}

func (l traceLog) retry(r Retry) {
	if isDesync(r.Err) {
		l.warn(warning{message: "replies were out of sync", addr: r.Addr}, 0, loggable(r.Err), slog.String("addr", r.Addr))
	}
	l.log(slog.LevelDebug, "retry",
		opAttr(r.Op), slotAttr(r.Slot), slog.String("addr", r.Addr), slog.String("fault", r.Fault.String()),
		slog.Any("error", loggable(r.Err)), slog.Duration("pause", r.Pause), slog.Int("retry", r.Retry))
}

func (l traceLog) refresh(r Refresh) {
	if r.Err == nil {
		l.log(slog.LevelDebug, "slot map loaded", slog.Duration("took", r.Took))
	} else if !errors.Is(r.Err, slotmap.ErrClosed) {
		l.warn(warning{message: "slot map could not be loaded"}, r.Took, withoutHookReply(r.Err), slog.Duration("took", r.Took))
	}
}

func (l traceLog) mapChanged(d slotmap.Delta) {
	l.log(slog.LevelInfo, "slot map changed",
		slog.Int("shards", len(d.To.Shards())), slog.Int("nodes", len(d.To.Nodes())), slog.String("change", d.String()))
}

func (l traceLog) nodeChange(level slog.Level, what string, c NodeChange) {
	attrs := []slog.Attr{slog.String("addr", c.Addr), slog.Bool("replica", c.Replica)}
	if c.Down > 0 {
		attrs = append(attrs, slog.Duration("down", c.Down))
	}
	if c.Err != nil {
		attrs = append(attrs, slog.Any("error", withoutHookReply(c.Err)))
	}
	l.log(level, what, attrs...)
}

func (l traceLog) breaker(c BreakerChange) {
	l.log(slog.LevelDebug, "breaker changed",
		slog.String("addr", c.Addr), slog.Bool("replica", c.Replica),
		slog.String("from", c.From.String()), slog.String("to", c.To.String()))
}

func (l traceLog) foreignNode(n ForeignNode) {
	l.log(slog.LevelWarn, "server does not belong to the cluster", slog.String("addr", n.Addr), slog.String("id", n.ID))
}

// badReplica writes a warning to each LogTrace in t. A Trace has no function for this event.
func (t *Trace) badReplica(defect error) {
	for _, log := range t.logs {
		log.write("replica is not used, because its entry in CLUSTER SLOTS is malformed", slog.Any("error", defect))
	}
}

func (l traceLog) newCluster(c NewCluster) {
	l.log(slog.LevelWarn, "following a new cluster", slog.String("seeds", strings.Join(c.Seeds, ",")))
}

func (l traceLog) cacheChange(c CacheChange) {
	if c.Cause == CacheRefused {
		l.warn(warning{message: "reads of the node are not cached", addr: c.Addr}, 0, c.Err, slog.String("addr", c.Addr))
		return
	}
	l.log(slog.LevelDebug, "cache changed", slog.String("cause", string(c.Cause)), slog.String("addr", c.Addr), slog.Int64("bytes", c.Bytes))
}

func (l traceLog) slow(s Slow) {
	w := warning{message: "slow call"}
	switch {
	case s.failed && (s.Addr == s.failedAt || s.Addr == ""): // Trace.Failed logs this call next, and no other node has delayed it
	case errors.Is(s.Err, ErrClosed): // Close may have flushed the log already, and no line may follow that
	case s.failed, s.Err == nil, s.Err == redis.Nil:
		l.call(w, s, nil)
	case isReply(s.Err), s.Op != "watch" && isOfAttempt(s.Err):
		l.call(w, s, s.loggable())
	default:
		l.call(w, s, errNotLogged) // the error comes from the caller, for example from the function of Watch, and may quote keys or values
	}
}

// isOfAttempt reports whether err says why an attempt has failed. The error of a command that the client refuses to send
// may quote its arguments.
func isOfAttempt(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Addr != "" || e.waited != nil || errors.As(err, new(redis.Error)))
}

func (l traceLog) failed(s Slow) {
	l.call(warning{message: "call failed", outcome: OutcomeOf(s.Err).String()}, s, s.loggable())
}

func (s Slow) loggable() error {
	if s.fault == FaultBadReply && !errors.Is(s.Err, ErrReplyTooLarge) {
		return errors.New(s.fault.String()) // the error quotes the reply
	}
	return loggable(s.Err)
}

// call logs a slow or failed call, with err in place of s.Err.
func (l traceLog) call(w warning, s Slow, err error) {
	attrs := []slog.Attr{opAttr(s.Op), slog.Int("ops", s.Ops)}
	if s.Ops == 1 { // with several commands, the slot of the first one may not be the slow or failed one
		attrs = append(attrs, slotAttr(s.Slot))
	}
	attrs = append(attrs, slog.Duration("took", s.Took))
	if s.Addr != "" {
		attrs = append(attrs, slog.String("addr", s.Addr))
	}
	if s.Waited != "" {
		attrs = append(attrs, slog.String("waited", s.Waited))
	}
	if w.outcome != "" {
		attrs = append(attrs, slog.String("outcome", w.outcome))
	}
	w.addr, w.awaited = s.Addr, s.awaited
	l.warn(w, s.Took, err, attrs...)
}

// warn logs a warning that may come many times a second. err may be nil.
func (l traceLog) warn(w warning, took time.Duration, err error, attrs ...slog.Attr) {
	if err != nil {
		w.reason = strings.Join(strings.FieldsFunc(err.Error(), unicode.IsDigit), "")
		attrs = append(attrs, slog.Any("error", err))
	}
	l.repeats.warn(w, took, attrs...)
}

// opAttr has only the first word of a command's name, because a caller may have passed a whole command as one string.
func opAttr(name string) slog.Attr {
	name, _, _ = strings.Cut(name, " ")
	return slog.String("op", name)
}

// slotAttr returns an attribute for the given slot, or an empty one for AnySlot.
func slotAttr(slot int) slog.Attr {
	if slot == AnySlot {
		return slog.Attr{}
	}
	return slog.Int("slot", slot)
}

// withoutHookReply shortens an error reply to a command of OnConnect, because it may quote the arguments.
func withoutHookReply(err error) error {
	before, _, found := strings.Cut(err.Error(), "OnConnect: ")
	if !found || !errors.As(err, new(redis.Error)) {
		return err
	}
	return errors.New(before + "OnConnect: " + loggable(err).Error())
}

var errNotLogged = errors.New("not logged, because the text may quote keys or values")

// loggable returns the cause of a command's error, without any text that may quote its arguments.
func loggable(err error) error {
	reply, ok := errors.AsType[redis.Error](err)
	switch {
	case !ok:
		if e, ok := errors.AsType[*Error](err); ok {
			return e.Err
		}
		return err
	case reply == redis.TxFailedErr, reply == ErrCrossSlot:
		return reply
	case errors.Is(err, ErrTooManyRedirects):
		return ErrTooManyRedirects
	}
	if known := errtext.Loggable(reply.Error()); known != "" {
		return errors.New(known)
	}
	return errNotLogged
}

// repeatPeriod is how long the log counts the repeats of a warning before it writes their number.
const repeatPeriod = 10 * time.Second

// A warning identifies the lines of the log that count as repeats of each other.
type warning struct {
	message, addr string
	awaited       awaited
	outcome       string // of a failed call, so that a call that may have run is not counted among those that have not
	reason        string // text of the error without its digits, which are ports and counts
}

// repeats holds back warnings that were just written. It has a timer only while it has such warnings.
type repeats struct {
	write func(message string, attrs ...slog.Attr)

	// counting is held while counts are written, so that no line follows flush. Calls never wait for it.
	counting sync.Mutex

	mu     sync.Mutex // never held while writing: the handler may be slow, or make a call that fails
	recent map[warning]*repeated
}

// repeated describes the repeats of one warning in the current period.
type repeated struct {
	timer   *time.Timer
	count   int
	longest time.Duration
	attrs   []slog.Attr // of the repeat that took longest
}

// warn writes a warning, or counts it if it is a repeat.
func (r *repeats) warn(w warning, took time.Duration, attrs ...slog.Attr) {
	r.mu.Lock()
	seen, isRepeat := r.recent[w]
	if !isRepeat {
		r.recent[w] = &repeated{timer: time.AfterFunc(repeatPeriod, func() { r.endPeriod(w) })}
	} else {
		seen.count++
		if took >= seen.longest {
			seen.longest, seen.attrs = took, attrs
		}
	}
	r.mu.Unlock()
	if !isRepeat {
		r.write(w.message, attrs...)
	}
}

// endPeriod writes the number of repeats, and begins another period. After a period without repeats, it forgets w.
func (r *repeats) endPeriod(w warning) {
	r.counting.Lock()
	defer r.counting.Unlock()
	var ended repeated
	r.mu.Lock()
	switch seen := r.recent[w]; {
	case seen == nil:
	case seen.count == 0:
		delete(r.recent, w)
	default:
		ended, *seen = *seen, repeated{timer: seen.timer}
		seen.timer.Reset(repeatPeriod)
	}
	r.mu.Unlock()
	r.writeCount(w, &ended)
}

// flush writes all counts, and stops all timers.
func (r *repeats) flush() {
	r.counting.Lock()
	defer r.counting.Unlock()
	r.mu.Lock()
	ended := r.recent
	r.recent = make(map[warning]*repeated)
	r.mu.Unlock()
	for w, seen := range ended {
		seen.timer.Stop()
		r.writeCount(w, seen)
	}
}

func (r *repeats) writeCount(w warning, seen *repeated) {
	if seen.count > 0 {
		r.write(w.message, append(seen.attrs, slog.Int("repeats", seen.count))...)
	}
}
