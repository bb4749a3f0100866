package pubsub

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/glob"
	"github.com/slotmesh/slotmesh/internal/shared/random"
	"github.com/slotmesh/slotmesh/slotmap"
)

// common is what the hubs of a client share, so that together they ask the servers hardly more than one hub would. It is safe
// for concurrent use.
type common struct {
	slots     atomic.Pointer[slotmap.Map] // the newest slot map
	dropped   atomic.Int64                // see Stats.Dropped
	variation float64                     // random factor for retry delays, between 0.75 and 1.25: see core.vary

	mu          sync.Mutex // guards the fields below
	defaultNode string     // the last default node that a hub has chosen
	refreshed   time.Time  // when a hub last requested a slot map for an interrupted subscription
	checked     time.Time  // when a hub last did that, or had the slot map checked
	replicas    []string   // those that the next check must cover
	pings       map[string]lastPing
	failed      map[string]time.Time // when a hub has last found that its default node does not work

	receivers [len(kinds)]map[string]int // the Subscribers that no server counts, by Kind and name; see core.recount
}

// A lastPing is the last PING that has tested a node for all hubs.
type lastPing struct {
	sent     time.Time
	answered bool
}

func newCommon() *common {
	return &common{
		variation: 0.75 + random.Rand.Float64()/2, pings: make(map[string]lastPing), failed: make(map[string]time.Time),
		receivers: [...]map[string]int{{}, {}, {}},
	}
}

func (c *common) addUncounted(t Topic, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	byName := c.receivers[t.Kind]
	byName[t.Name] += n
	if byName[t.Name] == 0 {
		delete(byName, t.Name)
	}
}

func (c *common) uncounted(t Topic) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.receivers[t.Kind][t.Name]
	if t.Kind == Channel {
		for pattern, receivers := range c.receivers[Pattern] {
			if glob.Match([]byte(pattern), []byte(t.Name)) {
				n += receivers
			}
		}
	}
	return n
}

func (c *common) lastDefaultNode() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.defaultNode
}

func (c *common) noteDefaultNode(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.defaultNode = addr
}

func (c *common) noteFailure(addr string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[addr] = now
}

// hasFailed reports whether a hub has given up the node at addr so recently that it would still avoid the node itself.
func (c *common) hasFailed(addr string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Sub(c.failed[addr]) < connectTimeout
}

// takeRefresh reports whether the caller should request a slot map, because no hub has done so for the time `every`.
func (c *common) takeRefresh(now time.Time, every time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := now.Sub(c.refreshed) >= every
	if due {
		c.refreshed, c.checked = now, now
	}
	return due
}

// takeCheck reports whether the caller should have the slot map checked, and which replicas the check must cover. Otherwise
// the next check of any hub covers the replicas that the caller uses. The caller should ask again at the time `next`.
func (c *common) takeCheck(now time.Time, used []string) (replicas []string, next time.Time, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replicas = slices.Compact(slices.Sorted(slices.Values(append(c.replicas, used...))))
	due = now.Sub(c.checked) >= refreshEvery
	if due {
		replicas, c.replicas, c.checked = c.replicas, nil, now
	}
	return replicas, c.checked.Add(refreshEvery), due
}

// takePing reports whether a quiet connection to addr should send a PING. Otherwise the caller should ask again at the time
// `next`. One connection tests the node for all, but if its reply is late, each must find out for itself.
func (c *common) takePing(addr string, now time.Time) (next time.Time, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, ok := c.pings[addr]
	if ok && !last.answered {
		next = last.sent.Add(pingLateAfter)
		return next, !now.Before(next)
	}
	next = last.sent.Add(pingAfter)
	due = !now.Before(next)
	if due {
		c.pings[addr] = lastPing{sent: now}
	}
	return next, due
}

// notePong is called when the node at addr has answered a PING on any connection.
func (c *common) notePong(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pings[addr] = lastPing{sent: c.pings[addr].sent, answered: true}
}

// forgetNodes forgets the nodes that no hub tests or avoids any more.
func (c *common) forgetNodes(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pings, func(_ string, last lastPing) bool { return now.Sub(last.sent) > maxQuiet })
	maps.DeleteFunc(c.failed, func(_ string, at time.Time) bool { return now.Sub(at) >= connectTimeout })
}
