package refnode

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/script"
)

const (
	outOfMemory    = "OOM command not allowed when used memory > 'maxmemory'."
	tooFewReplicas = "NOREPLICAS Not enough good replicas to write."
)

// goodReplicas returns how many replicas count towards min-replicas-to-write. If the node has no bus, every
// reachable replica counts.
func (n *Node) goodReplicas() (count int) {
	for _, s := range n.replicaStates() {
		if seconds(s.lag) <= n.settings.number("min-replicas-max-lag") {
			count++
		}
	}
	for _, f := range n.replicas {
		if f.link.IsShut() || f.node.ctx.Err() != nil || isClosed(*f.node.paused.Load()) {
			count--
		}
	}
	return count
}

func (n *Node) lacksReplicas() bool {
	return n.settings.minReplicas > 0 && !n.isReplica() && n.goodReplicas() < n.settings.minReplicas
}

// refuseByLimits checks the request against the settings maxmemory, min-replicas-to-write and
// replica-serve-stale-data. It returns the text of the error reply, or "" if the request is allowed.
func (r *request) refuseByLimits() (refusal string) {
	n, tx := r.node, r.session.tx
	if n.isFull() && !n.isBusy() {
		n.evict()
		if r.session.tracker == nil || len(r.out) == 0 { // delay invalidations if a tracking client has an unsent reply: they must not overtake it
			n.sendInvalidations()
		}
	}
	switch {
	case n.isFull() && !n.isBusy() && r.needsMemory():
		return outOfMemory
	case n.lacksReplicas() && (r.isWrite() || (r.spec.Name == "exec" && tx != nil && tx.writes)):
		return tooFewReplicas
	case n.isReplica() && n.settings.values["replica-serve-stale-data"] == "no" && !n.isLinked() && !r.spec.Flags.Has(command.Stale):
		return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	}
	return ""
}

func (r *request) needsMemory() bool {
	switch tx := r.session.tx; {
	case tx != nil && r.spec.Name == "exec":
		return slices.ContainsFunc(tx.queued, func(q queuedCommand) bool { return q.spec.Flags.Has(command.DenyOOM) })
	case tx != nil: // inside MULTI, even queuing a command uses memory
		return !equalsAny(r.spec.Name, "discard", "quit", "reset")
	case isScript(r.spec.Name):
		return r.isWrite() && !r.scriptFlags().HasAny(script.AllowOOM)
	}
	return r.spec.Flags.Has(command.DenyOOM)
}

// These limits protect the test process, in which the node runs, from running out of memory. Redis has no
// corresponding parameters.
const (
	maxDataBytes   = 2 << 30
	maxUnsentBytes = 2 << 30 // per connection
)

// exceedsData reports whether the data limit forbids the command. Once the node holds more than settings.maxData
// bytes, it refuses every command that may add data. This includes commands that scripts call.
func (r *request) exceedsData() bool {
	n := r.node
	return n.totals().bytes > n.settings.maxData && r.spec.Flags.Has(command.DenyOOM) && r != &n.masterRequest
}

// exceedsOutput reports whether a client has too many unread replies.
func (s *session) exceedsOutput() bool {
	return int64(len(s.out.pending))+s.out.unsent.Load() > s.node.settings.maxUnsent && s.clientType() == "normal"
}
