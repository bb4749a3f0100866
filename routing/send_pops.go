package routing

import (
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// findPops tells the connection which replies to the encoded requests may hold the only copy of some data: see command.Pop.
func (e *exchange) findPops() {
	x := e.requestBatch
	x.PopsEnd = 0
	if !e.Writes {
		return
	}
	if e.Use == node.Pinned {
		e.traits |= command.Watching
	}
	e.markCompoundPops()
	for n := len(e.items) - 1; n >= 0 && x.PopsEnd == 0 && e.awaitsPop(); n-- {
		if i := e.items[n]; e.round.request(i).traits.OutlastsContext() {
			x.PopsEnd = e.lastReplyIndex(n) + 1 - len(e.round.existingOp(i).waits())
		}
	}
}

// markCompoundPops gives the trait command.Pop to the requests that have it because of those around them.
func (e *exchange) markCompoundPops() {
	if e.traits.MayHaveCompoundPop() {
		for i := range command.CompoundPops(e.calls) {
			e.round.request(i).traits |= command.Pop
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
		if last >= e.requestBatch.Answered() || e.round.request(i).traits&command.MayReturnData == 0 {
			continue
		}
		for call := range e.owner.callsOf(e.round, i) {
			e.owner.judge.NoteReply(call, e.requestBatch.Reply(last))
		}
	}
}
