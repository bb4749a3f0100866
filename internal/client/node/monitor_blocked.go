package node

import (
	"slices"
	"time"
)

// checkBlockedEvery is how long a node with blocked calls may be silent before it is probed. The reply to a call such
// as BRPOP 0 is never late, so nothing else would show that its node has frozen. The time is well below the 15 s
// after which a cluster replaces a master by default.
const checkBlockedEvery = 5 * time.Second

// watchBlockedLocked checks the node regularly for as long as it has blocked calls. The caller must hold Pool.mu.
func (m *monitor) watchBlockedLocked() {
	if m.blockedCheck != nil || m.pool.closed || !m.pool.hasBlockedCalls() {
		return
	}
	since := time.Now()
	m.blockedCheck = time.AfterFunc(checkBlockedEvery, func() {
		m.pool.mu.Lock()
		defer m.pool.mu.Unlock()
		if !slices.ContainsFunc(m.pool.allConns(), func(c *Conn) bool { return c.HeardSince(since) }) {
			m.probeForBlockedLocked()
		}
		m.blockedCheck = nil
		m.watchBlockedLocked()
	})
}

func (m *monitor) probeForBlockedLocked() {
	if m.pool.hasBlockedCalls() {
		m.quiet = true
		m.startWatchingLocked()
	}
}
