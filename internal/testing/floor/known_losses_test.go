//go:build integration

package floor

import (
	"slices"
	"time"
)

// knownLosses are the only losses that the test accepts. Delete an entry if the soak reports that no cell needs it.
var knownLosses = []knownLoss{
	{
		rule: waiting, events: []event{deadMaster, loading}, orWait: 4 * time.Second,
		reason: "on purpose, a call waits for Retry.MaxWait and outlasts the outage, where go-redis returns an error",
	},
	{
		rule: successes, events: []event{loading, deadMaster}, callers: []callers{inLoop}, atMost: 3,
		reason: "on purpose, callers wait for the shard that is unavailable, where go-redis returns an error and frees them for the others",
	},
	{
		rule: successes, events: []event{loading, deadMaster, longPause}, deadlines: []deadlines{tight, mixed}, atMost: 1.1, orShare: 0.12,
		reason: "the calls that have outlasted the outage keep the node busy for a moment, which go-redis's failed calls do not",
	},
	{
		rule: successes, events: []event{overload}, deadlines: []deadlines{mixed}, atMost: 2, orShare: 0.06,
		reason: "an overload looks like a delay at first, so patient calls fill the node sooner than a pool of 20 lets them",
	},
	{
		rule: successes, events: []event{overload}, callers: []callers{inGroups}, deadlines: []deadlines{tight}, atMost: 2,
		reason: "the window sends more of a group than a pool of 20, so that more replies come too late, or it sends too little",
	},
	{
		rule: successes, events: []event{burst, overload}, callers: []callers{inLoop}, atMost: 1.1,
		reason: "callers get their replies together, and the node is idle while all of them do their other work",
	},
	{
		rule: successes, calls: []call{script}, events: []event{failover}, atMost: 1.2, orShare: 0.04,
		reason: "go-redis sends a script again after READONLY, although the script has begun, and may have published a message",
	},
	{
		rule: successes, calls: []call{script}, transports: []transport{tls}, events: []event{jitter}, deadlines: []deadlines{tight}, atMost: 1.3,
		reason: "these scripts borrow connections, and the client opens fewer of a large pool while calls miss their deadlines",
	},
	{
		rule: connections, calls: []call{pop}, events: []event{burst, overload, shortPause, longPause}, atMost: 20,
		reason: "a pop that waits for a busy node looks like one that waits for a job, and each of those needs a connection",
	},
	{
		rule: connections, calls: []call{watch, pop, largeSet}, events: []event{deadMaster, loading}, atMost: 10,
		reason: "the calls that have outlasted the outage run together, where go-redis has failed them",
	},
	{
		rule: connections, unshared: true, events: []event{deadMaster, loading}, atMost: 10,
		reason: "without sharing, so do all calls, up to PoolSize",
	},
	{
		rule: connections, calls: []call{watch}, events: []event{burst, shortPause, longPause}, atMost: 4,
		reason: "the pool grows while callers wait and the node answers quickly, because their functions may be slow",
	},
	{
		rule: successes, events: []event{idleness}, callers: []callers{inLoop}, atMost: 1.1,
		reason: "on purpose, the first write after an idle minute waits for a PING, so its caller makes one call less",
	},
	{
		rule: successes, events: []event{narrowLink, export}, deadlines: []deadlines{mixed}, atMost: 1.4,
		reason: "a hasty call has no time to wait for the replies that are ahead of it on a shared connection",
	},
	{
		rule: successes, events: []event{export}, callers: []callers{inGroups}, atMost: 2.5,
		reason: "a group is larger than the connections for an overflow, and the rest of it waits behind a large reply",
	},
	{
		rule: successes, events: []event{export}, callers: []callers{inLoop}, atMost: 1.3,
		reason: "the calls that share a connection with a large reply wait for it, because they are sent before it shows",
	},
	{
		rule: latency, events: []event{export}, atMost: 2.5,
		reason: "the calls of a shared connection wait together for its turn on the link",
	},
	{
		// This cell is at the limit, and loses in only some runs. Keep the entry even if a run of the soak has not needed it.
		rule: latency, events: []event{otherJob}, atMost: 1.3,
		reason: "the other process's window keeps 25 ms of work at the node, and a pool of 20 only 10 ms; a pool of 100 keeps 50 ms",
	},
	{
		rule: waiting, events: []event{overload}, atMost: 1.1,
		reason: "a call that is sent at the end of its PoolTimeout still waits for the queue at the node",
	},
	{
		rule: successes, events: []event{longerTrip, jitter, idleness}, callers: []callers{inGroups}, deadlines: []deadlines{tight, mixed}, orShare: 0.45,
		reason: "the window grows gradually, so the end of a large group waits for a round trip that its deadline does not allow",
	},
	{
		rule: successes, events: []event{burst, shortPause, longPause, narrowLink}, deadlines: []deadlines{tight, mixed}, orShare: 0.06,
		reason: "a queue is sent gradually, and the node is idle for a round trip between them, so its last calls come too late",
	},
	{
		rule: connections, calls: []call{watch, pop}, events: []event{jitter, longerTrip, idleness}, atMost: 3,
		reason: "the pool grows as far as the longer round trip needs, where callers of go-redis wait for its 100 connections",
	},
}

// A knownLoss allows cells to break a rule. It names values and not cells, so that it holds for every seed. An empty list
// matches all values.
type knownLoss struct {
	rule       rule
	calls      []call
	events     []event
	callers    []callers
	deadlines  []deadlines
	transports []transport
	unshared   bool // only with DisableConnSharing

	// A loss must be within one of these bounds.
	atMost  float64       // the factor by which the limit is missed
	orShare float64       // loss.share, for calls that nearly all fail with go-redis too
	orWait  time.Duration // loss.wait

	reason string
}

func (k knownLoss) appliesTo(c cell) bool {
	return matches(k.calls, c.call) && matches(k.events, c.event) && matches(k.callers, c.callers) && matches(k.deadlines, c.deadlines) &&
		matches(k.transports, c.transport) && (!k.unshared || c.unshared)
}

// reasonsFor returns why a cell may have a loss. It returns none if the cell must not.
func reasonsFor(c cell, l loss) (reasons []string) {
	for _, k := range knownLosses {
		isSmall := l.by <= k.atMost || k.orShare > 0 && l.share <= k.orShare || k.orWait > 0 && l.wait <= k.orWait
		isOfRule := k.rule == l.rule || k.rule == successes && l.rule == failures // the same loss, but smaller
		if isOfRule && isSmall && k.appliesTo(c) {
			reasons = append(reasons, k.reason)
		}
	}
	return reasons
}

func matches[T comparable](values []T, value T) bool {
	return len(values) == 0 || slices.Contains(values, value)
}
