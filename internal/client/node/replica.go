package node

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
)

// A replica serves reads without complaint even if it has no data, or old data. So its handshake finds out about that, and
// CheckLink looks again.

// A Master answers for the master of a replica. Its methods return within a short time.
type Master interface {
	// Serves reports whether the master could take the reads.
	Serves(context.Context) bool
	// MayHaveKeys is false if the master has no keys, or refuses to tell.
	MayHaveKeys(context.Context) bool
	// IsAhead reports whether the master is known to have passed the given replication offset.
	IsAhead(ctx context.Context, offset int64) bool
}

const (
	// maxLinkDown is how long a replica may be cut off from a working master, and still get reads.
	maxLinkDown = 10 * time.Second

	// maxLinkSilence is the same for a link that loses all packets, and which the replica takes for up until its repl-timeout of
	// a minute. By default, even an idle master sends something every 10 s.
	maxLinkSilence = 15 * time.Second
)

// The handshake makes up these error replies.
const (
	noData = "LOADING the replica has not received the data of its master yet"
	noLink = "MASTERDOWN the replica has lost the link to its master"
)

// IsListedReplica reports whether the node is a replica that the user has listed.
func (p *Pool) IsListedReplica() bool { return p.opts.Handshake.Listed }

// takesOut reports whether a refused handshake counts as a failed dial, so that the replica gets probes instead of reads. No
// slot map would leave out a listed replica, or one that has only lost its link.
func (p *Pool) takesOut(err error) bool {
	refusal, ok := errors.AsType[*HandshakeError](err)
	return ok && (p.IsListedReplica() || refusal.Answer == noLink)
}

// replicaInfo is the command INFO for a replica. *refused becomes true if the replica refuses it.
func (h *Handshake) replicaInfo(ctx context.Context, refused *bool) handshakeCmd {
	return handshakeCmd{
		name: "INFO",
		args: []any{"INFO"},
		tolerates: func(answer string) bool {
			*refused = true
			return staysOpen(answer)
		},
		rejects: func(reply []byte) string {
			if h.lacksData(string(reply)) {
				return noData
			}
			return h.judgeLink(ctx, string(reply))
		},
	}
}

// lacksData reports whether INFO shows a replica which has restarted without its data. Until its first synchronization, such
// a replica says that no key exists.
//
// The replication offset does not tell: an append-only file restores the data without it, and from Redis 7.2 it also
// rises on an empty server that has such a file.
func (h *Handshake) lacksData(info string) bool {
	hasKeys := false
	for name, value := range serverinfo.All(info) {
		hasKeys = hasKeys || (strings.HasPrefix(name, "db") && strings.HasPrefix(value, "keys=")) // only databases with keys are listed
	}
	neverLinked := serverinfo.Int(info, "master_link_down_since_seconds") < 0
	return neverLinked && (!hasKeys || (h.NeedsLink != nil && h.NeedsLink()))
}

// judgeLink returns noLink if INFO shows a replica that is cut off from a working master, and otherwise "".
func (h *Handshake) judgeLink(ctx context.Context, info string) string {
	if h.Master == nil {
		return ""
	}
	down := time.Duration(serverinfo.Int(info, "master_link_down_since_seconds")) * time.Second // negative without a link since its start
	silence := time.Duration(serverinfo.Int(info, "master_last_io_seconds_ago")) * time.Second
	switch {
	case (down < 0 || down > maxLinkDown) && h.Master.Serves(ctx):
		return noLink
	case silence > maxLinkSilence && h.Master.Serves(ctx) && h.Master.IsAhead(ctx, serverinfo.Int(info, "slave_repl_offset")):
		return noLink
	default:
		return ""
	}
}

// checkWithoutInfo rejects a replica that seems to have restarted without its data. id is the
// replica's node ID, or "". A replica that refuses all questions passes.
func (h *Handshake) checkWithoutInfo(ctx context.Context, c *Conn, id string) error {
	var empty, refused bool
	err := runCmds(ctx, c, []handshakeCmd{{name: "DBSIZE", args: []any{"DBSIZE"}, tolerates: staysOpen, onReply: func(reply []byte) {
		_, refused = refusal(reply)
		empty = string(reply) == ":0\r\n" && h.Master.MayHaveKeys(ctx)
	}}})
	if err == nil && refused && id != "" { // from Redis 7.0 on, a replica lists itself only if it has replicated something
		err = runCmds(ctx, c, []handshakeCmd{{name: "CLUSTER SLOTS", args: []any{"CLUSTER", "SLOTS"}, tolerates: staysOpen, onReply: func(reply []byte) {
			_, refused = refusal(reply)
			empty = !refused && !strings.Contains(string(reply), id)
		}}})
	}
	if err == nil && empty {
		return &HandshakeError{Command: "DBSIZE", Answer: noData}
	}
	return err
}

// checkLink rejects a replica that is cut off from a working master. A replica that refuses INFO passes.
func (h *Handshake) checkLink(ctx context.Context, c *Conn) error {
	return runCmds(ctx, c, []handshakeCmd{{
		name:      "INFO",
		args:      []any{"INFO", "replication"},
		tolerates: always,
		rejects:   func(reply []byte) string { return h.judgeLink(ctx, string(reply)) },
	}})
}

// CheckLink replaces the connections to a replica that is cut off, in the background.
func (p *Pool) CheckLink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.opts.Handshake.Master == nil || p.closed || p.checkingLink.Swap(true) {
		return
	}
	p.goroutines.Go(func() {
		defer p.checkingLink.Store(false)
		some := p.nextConns()
		if some(func(c *Conn) bool { return isRefusal(p.opts.Handshake.checkLink(p.ctx, c)) }) {
			p.ReconnectNow()
		}
	})
}
