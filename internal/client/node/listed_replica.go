package node

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// A listed replica is one whose address the user has given. No cluster or Sentinel takes it out of the slot map, so the client
// watches its link itself, and a rejected handshake counts as a failed dial. The replica is then reported as down, and gets
// probes instead of reads.

// maxLinkDown is how long a replica may be cut off from a working master, and still get reads. It is the same behind Sentinels.
const maxLinkDown = 10 * time.Second

// IsListedReplica reports whether the node is a replica that the user has listed.
func (p *Pool) IsListedReplica() bool { return p.opts.Handshake.MasterServes != nil }

// checkLink rejects a replica that is cut off from a working master. A replica that refuses INFO passes.
func (h *Handshake) checkLink(ctx context.Context, c *Conn) error {
	return runCmds(ctx, c, []handshakeCmd{{
		name:      "INFO",
		args:      []any{"INFO", "replication"},
		tolerates: always,
		rejects: func(reply []byte) string {
			var seconds float64 // -1 if it has had no link since its start
			_, value, _ := strings.Cut(string(reply), "\nmaster_link_down_since_seconds:")
			_, _ = fmt.Sscan(value, &seconds)
			if isCutOff := seconds < 0 || seconds > maxLinkDown.Seconds(); isCutOff && h.MasterServes(ctx) {
				return "MASTERDOWN the replica has lost the link to its master"
			}
			return ""
		},
	}})
}

// CheckLink replaces the connections to a listed replica that is cut off, in the background. It asks on each shared connection,
// because the address may lead to several replicas.
func (p *Pool) CheckLink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.IsListedReplica() || p.closed || p.checkingLink.Swap(true) {
		return
	}
	p.goroutines.Go(func() {
		defer p.checkingLink.Store(false)
		isCutOff := func(c *Conn) bool { return c.Usable() && isRefusal(p.opts.Handshake.checkLink(p.ctx, c)) }
		if p.shared.some(isCutOff) || (p.opts.DisableSharing && p.withNextBorrowed(isCutOff)) {
			p.ReconnectNow()
		}
	})
}

// withNextBorrowed calls isCutOff for the connection that the next read would borrow. A new one checks the link in its handshake.
func (p *Pool) withNextBorrowed(isCutOff func(*Conn) bool) bool {
	c, opening := p.Borrow(Querying, Demand{})
	if c == nil {
		var err error
		if c, err = opening.Wait(p.ctx); err != nil {
			return isRefusal(err)
		}
	}
	defer p.GiveBack(c)
	return isCutOff(c)
}
