package topology

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// At most maxQueries queries for the slot map are allowed in each queryWindow.
const (
	maxQueries  = 5
	queryWindow = time.Second
)

// reservedQueries is the part of maxQueries that optional loads leave unused. A vote on a change needs two queries.
const reservedQueries = 2

// HasSpareQuery reports whether an optional load of the slot map can start at once, and leaves enough of the rate limit
// for a load that a failure needs.
func (t *Tracker) HasSpareQuery() bool {
	l := &t.queries
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unlimited || len(l.recent(time.Now())) < maxQueries-reservedQueries
}

// rateLimit limits how many queries for the slot map the client sends. When the cluster has problems, all clients
// reload their slot maps, and the limit keeps them from making the problems worse. Queries that get no reply are not
// counted. Each call of config.Deployment.Load counts as a query. The zero value is ready for use.
//
// There is a second limit, slotmap.CacheOptions.MinInterval, which sets the minimum time between two loads of the slot
// map. Both limits are needed:
//   - MinInterval does not limit the queries within one load, and a load queries several nodes if they disagree. With
//     MinInterval alone, TestDisagreementCausesFewSlotMapQueries sees 9 queries in the first second, although only 5
//     are allowed.
//   - rateLimit does not count the first load from the nodes, or unanswered queries. Only MinInterval limits
//     them: see TestMinIntervalLimitsLoadsThatAreNotCountedAsQueries.
//
// With Sentinel, asking all Sentinels is one query. These do not count either: a query to a Sentinel after its event or
// in place of a subscription, the check of an unknown node, and the CLUSTER INFO of pub/sub. These are not delayed,
// because calls may be waiting for them:
//   - the queries of the first load;
//   - those of a load in which no node has sent a map yet, except its first query. If all nodes reply with an error,
//     each load asks each node once;
//   - the first two after a replica has reported that it is the new master;
//   - those after a Sentinel has announced a new master.
type rateLimit struct {
	unlimited bool

	mu   sync.Mutex
	sent []time.Time // times of the queries within the last queryWindow
}

// add counts one query. It returns the time of the query, which identifies it for `undo`.
func (l *rateLimit) add() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.sent = append(l.recent(now), now)
	return now
}

// undo removes a query from the count, because the query got no reply. The argument is the time that `add` returned
// for the query. If the query is no longer counted, for example because it is older than queryWindow, undo does
// nothing.
func (l *rateLimit) undo(sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.sent, sent.Equal); i >= 0 {
		l.sent = slices.Delete(l.sent, i, i+1)
	}
}

// delay returns the time until the next query is allowed, or 0 if a query is allowed now.
func (l *rateLimit) delay() time.Duration {
	if l.unlimited {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	sent := l.recent(now)
	if len(sent) < maxQueries {
		return 0
	}
	return queryWindow - now.Sub(sent[len(sent)-maxQueries])
}

// wait waits until a query is allowed, or until ctx ends.
func (l *rateLimit) wait(ctx context.Context) error {
	for d := l.delay(); d > 0; d = l.delay() {
		if err := sleep.For(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// recent drops the queries older than queryWindow and returns the rest. The caller must hold l.mu.
func (l *rateLimit) recent(now time.Time) []time.Time {
	l.sent = slices.DeleteFunc(l.sent, func(t time.Time) bool { return now.Sub(t) >= queryWindow })
	return l.sent
}
