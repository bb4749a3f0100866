package refnode

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/script"
)

// A pause is the state of CLIENT PAUSE. The zero value means that no pause is active.
type pause struct {
	kind  pauseKind
	until time.Time
	over  chan struct{} // closed when the pause ends
	timer *time.Timer
}

type pauseKind int

const (
	pauseNone pauseKind = iota
	pauseWrites
	pauseAll // delays all commands, even CLIENT UNPAUSE
)

// holds reports whether the request r has to wait until the pause ends.
func (p *pause) holds(r *request) bool {
	switch p.kind {
	case pauseAll:
		return !r.session.replica.online
	case pauseWrites:
		if isScript(r.spec.Name) && !r.scriptFlags().HasAny(script.Undeclared) {
			return r.isWrite()
		}
		return heldWithWrites(r.spec) || (r.spec.Name == "exec" && r.session.tx.heldWithWrites())
	default:
		return false
	}
}

func heldWithWrites(spec *command.Spec) bool {
	return spec.Flags&(command.Write|command.MayReplicate) != 0
}

// heldWithWrites reports whether the transaction contains a command that CLIENT PAUSE WRITE delays. tx may be nil.
func (tx *transaction) heldWithWrites() bool {
	if tx == nil {
		return false
	}
	for _, q := range tx.queued {
		if heldWithWrites(q.spec) {
			return true
		}
	}
	return false
}

// maxPause is the maximum time.Duration, in milliseconds.
const maxPause = math.MaxInt64 / int64(time.Millisecond)

// clientPause runs CLIENT PAUSE timeout [WRITE|ALL].
func (r *request) clientPause() {
	if len(r.args) > 4 {
		r.failSubcommand()
		return
	}
	kind := pauseAll
	if len(r.args) == 4 {
		switch mode := r.arg(3); {
		case strings.EqualFold(mode, "write"):
			kind = pauseWrites
		case !strings.EqualFold(mode, "all"):
			r.fail("ERR CLIENT PAUSE mode must be WRITE or ALL")
			return
		}
	}
	ms, ok := r.milliseconds(2)
	if !ok {
		return
	}
	r.node.pauseClients(kind, time.Duration(min(ms, maxPause))*time.Millisecond)
	r.ok()
}

func (r *request) clientUnpause() {
	r.node.userPause = pause{}
	r.node.renewPause()
	r.ok()
}

// pauseClients pauses clients for the duration d. A pause that is already active can only become longer or
// stricter. For example, a pause of writes can become a pause of all commands, but not the other way around.
func (n *Node) pauseClients(kind pauseKind, d time.Duration) {
	p, now := &n.userPause, n.now()
	if !p.until.After(now) {
		*p = pause{}
	}
	p.kind = max(p.kind, kind)
	if now.Add(d).After(p.until) {
		p.until = now.Add(d)
	}
	n.renewPause()
}

// renewPause recomputes whether clients are paused. Call it whenever a CLIENT PAUSE, a manual failover or a
// shutdown begins or ends.
func (n *Node) renewPause() {
	now := n.now()
	kind, d := n.userPause.kind, n.userPause.until.Sub(now)
	if d <= 0 && (n.shuttingDown || (n.bus != nil && n.bus.pausesWrites)) {
		kind, d = pauseWrites, time.Hour // the hour is a placeholder: the pause is lifted when the failover or shutdown ends
	}
	if d <= 0 || kind < n.pause.kind {
		n.unpauseClients()
	}
	switch p := &n.pause; {
	case d <= 0:
		return
	case p.kind == pauseNone:
		p.over, p.timer = make(chan struct{}), time.AfterFunc(d, n.unpauseWhenDue)
	default:
		p.timer.Reset(d)
	}
	n.pause.kind, n.pause.until = kind, now.Add(d)
}

// unpauseWhenDue is called by the timer of the pause. It does nothing if the pause was
// extended after the timer was set.
func (n *Node) unpauseWhenDue() {
	if !n.acquire() {
		return
	}
	defer n.release()
	if !n.now().Before(n.pause.until) {
		n.renewPause()
	}
}

// unpauseClients ends the current CLIENT PAUSE, if there is one.
func (n *Node) unpauseClients() {
	if n.pause.kind == pauseNone {
		return
	}
	n.pause.timer.Stop()
	close(n.pause.over)
	n.pause = pause{}
}

// countPostponed returns the number of clients that wait for the end of the pause.
func (n *Node) countPostponed() int {
	return len(slices.DeleteFunc(n.sessions.all(), func(s *session) bool { return !s.postponed }))
}
