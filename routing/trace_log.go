package routing

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

// LogTrace returns a Trace that logs events, with attribute names in snake_case. It uses these levels:
//
//   - Warn: suspect, down or foreign nodes; a replaced cluster; failed slot map loads; slow calls; nodes that refuse
//     to track keys for the cache; Sentinels that refuse the subscription
//   - Info: recovered nodes; slot map changes
//   - Debug: redirections; retries; slot map loads; circuit breaker changes; cache changes
//
// Keys, values and other arguments are never logged. For an error reply, only the code is logged, because the text may
// quote arguments. Cache hits and misses are not logged.
//
// You may modify the returned Trace: set a function to nil to leave out that event, or change SlowAfter.
// Use Trace.With to combine it with another Trace.
func LogTrace(to *slog.Logger) *Trace {
	l := traceLog{to}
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

		SentinelRefused: func(c NodeChange) { l.nodeChange(slog.LevelWarn, "Sentinel refuses the subscription to its events", c) },
	}
}

// traceLog logs the events of a Trace.
type traceLog struct{ to *slog.Logger }

func (l traceLog) log(level slog.Level, what string, attrs ...slog.Attr) {
	l.to.LogAttrs(context.Background(), level, "slotmesh: "+what, attrs...)
}

func (l traceLog) redirect(r Redirect) {
	kind := FaultMoved
	if r.Ask {
		kind = FaultAsk
	}
	l.log(slog.LevelDebug, "redirected",
		slog.String("kind", kind.String()), slog.String("op", r.Op), slog.Int("slot", int(r.Slot)),
		slog.String("from", r.From), slog.String("to", r.To), slog.Int("hop", r.Hop))
}

func (l traceLog) retry(r Retry) {
	l.log(slog.LevelDebug, "retry",
		slog.String("op", r.Op), slotAttr(r.Slot), slog.String("addr", r.Addr), slog.String("fault", r.Fault.String()),
		errAttr(r.Err), slog.Duration("pause", r.Pause), slog.Int("retry", r.Retry))
}

func (l traceLog) refresh(r Refresh) {
	if r.Err != nil {
		l.log(slog.LevelWarn, "slot map could not be loaded", slog.Duration("took", r.Took), slog.Any("error", r.Err))
		return
	}
	l.log(slog.LevelDebug, "slot map loaded", slog.Duration("took", r.Took))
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
		attrs = append(attrs, slog.Any("error", c.Err))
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

func (l traceLog) newCluster(c NewCluster) {
	l.log(slog.LevelWarn, "following a new cluster", slog.String("seeds", strings.Join(c.Seeds, ",")))
}

func (l traceLog) cacheChange(c CacheChange) {
	if c.Cause == CacheRefused {
		l.log(slog.LevelWarn, "reads of the node are not cached", slog.String("addr", c.Addr), slog.Any("error", c.Err))
		return
	}
	l.log(slog.LevelDebug, "cache changed", slog.String("cause", string(c.Cause)), slog.String("addr", c.Addr), slog.Int64("bytes", c.Bytes))
}

func (l traceLog) slow(s Slow) {
	attrs := []slog.Attr{slog.String("op", s.Op), slog.Int("ops", s.Ops), slotAttr(s.Slot), slog.Duration("took", s.Took)}
	if s.Err != nil {
		attrs = append(attrs, errAttr(s.Err))
	}
	l.log(slog.LevelWarn, "slow call", attrs...)
}

// slotAttr returns an attribute for the given slot, or an empty one for AnySlot.
func slotAttr(slot int) slog.Attr {
	if slot == AnySlot {
		return slog.Attr{}
	}
	return slog.Int("slot", slot)
}

// errAttr returns an attribute for err. For an error reply it contains only the code, because the text may quote
// arguments.
func errAttr(err error) slog.Attr {
	if reply, ok := errors.AsType[redis.Error](err); ok {
		code, _, _ := strings.Cut(reply.Error(), " ")
		return slog.String("error", code)
	}
	return slog.Any("error", err)
}
