package routing

import (
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// describeReplies tells the connection what the replies to the encoded requests may hold: see command.Pop.
func (e *exchange) describeReplies() {
	x := e.requestBatch
	x.HasScripts, x.ReturnsData, x.PopsEnd, x.MayPop = e.scripts, false, 0, false
	if !e.Writes {
		return
	}
	if e.Use == node.Pinned {
		e.traits |= command.Watching
	}
	e.markCompoundPops()
	x.ReturnsData, x.MayPop = e.traits&command.ReturnsData != 0, e.traits&command.OpaqueWrite != 0
	for n := len(e.items) - 1; n >= 0 && x.PopsEnd == 0 && e.traits.OutlastsContext(); n-- {
		if to := e.round.route(e.items[n]); to.traits.OutlastsContext() {
			x.PopsEnd = e.lastReplyIndex(n) + 1 - len(to.op.waits())
		}
	}
}

// markCompoundPops gives the trait command.Pop to the requests that have it because of those around them.
func (e *exchange) markCompoundPops() {
	if e.traits.MayHaveCompoundPop() {
		for i := range command.CompoundPops(e.calls) {
			e.round.markPop(i)
			e.traits |= command.Pop
		}
	}
}

// calls yields the commands of e in order, each with the position of its request in the round.
func (e *exchange) calls(yield func(int, command.Call) bool) {
	for _, i := range e.items {
		for call := range e.owner.callsOf(e.round, i) {
			call.Traits |= e.traits & command.Watching
			if !yield(i, call) {
				return
			}
		}
	}
}

// noteScriptReplies lets the judge learn from the replies to scripts. The reply to a transaction counts for each of its scripts, even
// if another command has made it long.
func (e *exchange) noteScriptReplies() {
	for n, i := range e.items {
		last := e.lastReplyIndex(n)
		if last >= e.requestBatch.Answered() || e.round.route(i).traits&command.MayReturnData == 0 {
			continue
		}
		for call := range e.owner.callsOf(e.round, i) {
			if call.Traits&command.Script != 0 {
				e.owner.judge.NoteReply(call, e.requestBatch.Reply(last))
			}
		}
	}
}
