package routing

import (
	"context"
	"iter"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// The reply to a pop can hold the only copy of some data. So neither the end of a context nor Close abandons that reply, and its loss
// is never hidden by a retry. These requests count as pops:
//   - A command that removes or claims the data that it returns, such as LPOP.
//   - A read, and a later command that removes data from its key, as in LRANGE and LTRIM. In a transaction, SET counts as removing.
//   - A transaction of Watch that removes data, because its reply says whether the caller owns what it has read.
//   - A script that writes, unless it has so far returned only numbers and statuses. Close waits even for that one.

// describeReplies tells the connection what the replies to the encoded requests may hold.
func (e *exchange) describeReplies() {
	x := e.requestBatch
	x.HasScripts, x.ReturnsData, x.PopsEnd, x.MayPop = e.scripts, false, 0, false
	hasShortReplies := e.writeLane == node.ShortWriteLane && !e.alone && e.Use != node.Pinned
	if _, isBatch := e.round.(*batchRound); isBatch || !e.Writes || hasShortReplies {
		return
	}
	if cs, ok := e.round.(*commandRound); ok && !cs.removes {
		x.ReturnsData = slices.ContainsFunc(e.items, func(i int) bool { return returnsData(cs.all[i].sent) })
		return
	}
	removesAfterRead := false
	for n, i := range e.items {
		to := e.round.route(i)
		pops, isTx := to.op != nil && to.op.isPop(), to.op != nil && len(to.op.Tx) > 0
		for cmd := range sentCommands(e.round, i) {
			info, known := command.LookupArgs(cmd.Args())
			switch {
			case !known:
				x.ReturnsData = true
			case info.TakesData(cmd.Args()):
				x.ReturnsData, pops = true, true
			case info.Removes, isTx && info.Name == "set":
				removesAfterRead = removesAfterRead || x.ReturnsData
				pops = pops || (info.Removes && isTx && e.Use == node.Pinned)
			case !info.IsScript:
				x.ReturnsData = x.ReturnsData || returnsData(cmd)
			case returnsData(cmd):
				mayPop := info.Flags&command.ReadOnly == 0 && !e.expendable
				if e.isShortScript(cmd) {
					x.MayPop = x.MayPop || mayPop
				} else {
					x.ReturnsData, pops = true, pops || mayPop
				}
			}
		}
		if pops {
			x.PopsEnd = e.lastReply(n) + 1
			if to.op != nil {
				x.PopsEnd -= len(to.op.waits())
			}
		}
	}
	if removesAfterRead && removesWhatItReads(e.commands) {
		x.PopsEnd = e.lastReply(len(e.items)-1) + 1
	}
}

// commands yields the commands of all requests, in order.
func (e *exchange) commands(yield func(redis.Cmder) bool) {
	for _, i := range e.items {
		for cmd := range sentCommands(e.round, i) {
			if !yield(cmd) {
				return
			}
		}
	}
}

// removesWhatItReads reports whether a command removes or overwrites data of a key whose data an earlier command returns.
func removesWhatItReads(cmds iter.Seq[redis.Cmder]) bool {
	read := make(map[string]bool)
	for cmd := range cmds {
		args := cmd.Args()
		info, known := command.LookupArgs(args)
		if !known {
			continue
		}
		reads := info.Flags&command.ReadOnly != 0 && writeLaneOf(cmd, info) != node.ShortWriteLane
		keys, _ := info.AppendKeys(nil, args) // the arguments were checked before the first attempt
		for _, at := range keys {
			key := command.Text(args[at])
			if (info.Removes || info.Name == "set") && read[key] {
				return true
			}
			if reads {
				read[key] = true
			}
		}
	}
	return false
}

// isIdempotent reports whether the caller lets op run twice. That excludes a pop, whose second reply would hide that the data of
// the first is lost. A script is taken at the caller's word, because most scripts that return data remove none.
func (op *operation) isIdempotent(ctx context.Context) bool {
	if !marks.Of(ctx).Idempotent || op.isPop() {
		return false
	}
	if len(op.Tx) == 0 {
		return !takesData(op.sentCmd())
	}
	return !slices.ContainsFunc(op.sentTx(), takesData) && !removesWhatItReads(slices.Values(op.sentTx()))
}

func takesData(cmd redis.Cmder) bool {
	info, known := command.LookupArgs(cmd.Args())
	return known && info.TakesData(cmd.Args())
}
