//go:build integration

package optionwalk

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh"
)

// An acceptedLoss is a flaw that the manual describes. TestManualDescribesEachAcceptedLoss looks for the sentence.
type acceptedLoss struct {
	page, sentence string
	covers         func(f flaw) bool
}

var acceptedLosses = []*acceptedLoss{
	// go-redis sends these writes again, so they can run twice.
	{
		"guide/failures-and-deadlines.md", "A write that was already sent can fail as `Unknown`",
		func(f flaw) bool { return f.kind == unknownWrite && f.isInterrupted() },
	},
	{
		"guide/failures-and-deadlines.md", "The write still fails as `Unknown` if its node sends nothing for `ReadTimeout`",
		func(f flaw) bool { return f.kind == unknownWrite && f.hasTimedOut() },
	},
	{
		"guide/loader.md", "It also fails if its connection breaks while it takes the lock",
		func(f flaw) bool {
			return f.fails("GetOrLoad") && f.says("eval (") && f.says("unknown: ") && (f.isInterrupted() || f.hasTimedOut())
		},
	},

	// With a replica to read from, go-redis serves these calls without the master.
	{
		"guide/loader.md", "If the key's shard is unavailable, `GetOrLoad` fails",
		func(f flaw) bool { return f.fails("GetOrLoad") && f.meetsDeadMaster() },
	},
	{
		"reference/sentinel.md", "`Watch`, subscriptions,",
		func(f flaw) bool {
			return f.fails("PUBLISH", "Subscribe", "PSubscribe") && f.deployment == sentinel && f.meetsDeadMaster()
		},
	},
	{
		"reference/commands.md", "The client subscribes at the new master",
		func(f flaw) bool { return f.fails("SSubscribe") && f.meetsDeadMaster() },
	},
	{
		"reference/commands.md", "The node's error. The client keeps trying", // a full Redis 8.8 refuses new subscriptions
		func(f flaw) bool {
			return f.fails("Subscribe", "PSubscribe", "SSubscribe") && f.pace == starting && f.says("OOM ")
		},
	},

	{
		"reference/commands.md", "Whenever a subscription was interrupted or has dropped messages, the reader gets a *resubscription notice*",
		func(f flaw) bool {
			return f.text == errGap.Error() && (f.event.cuts || f.event.movesSlot) && f.pace != idle
		},
	},
	{
		"reference/reads.md", "On Redis, a replica also reports keys as missing",
		func(f flaw) bool {
			return f.kind == wrongValue && f.event.movesSlot && f.mayBeStale() && f.pace != idle
		},
	},
	{
		"reference/reads.md", "The key can appear to be missing for 5 s", // also if the cache has the reply of such a replica
		func(f flaw) bool {
			return f.text == errStillMissing.Error() && f.event.movesSlot && f.option.caches() && (f.mayBeStale() || f.pace == starting)
		},
	},
	{
		"reference/reads.md", "If they are down, the read waits for them. If the shard has no replica, the read fails with `ErrNoReplica`",
		func(f flaw) bool {
			lacksReplica := f.event.promotes || f.event.emptiesReplica
			return f.kind == failedCall && f.option.readFrom() == slotmesh.ReadReplica && lacksReplica &&
				(f.says(slotmesh.ErrNoReplica.Error()) || f.says("not a replica yet"))
		},
	},
	{
		"guide/failures-and-deadlines.md", "To free them, it fails most calls for the dead master at once",
		func(f flaw) bool {
			return f.kind == failedCall && (f.event.stopsMaster || f.call.slowness != quick) && f.says("to keep its caller free")
		},
	},
	{
		"reference/options.md", "A call does not wait for a server that is down",
		func(f flaw) bool {
			return f.kind == failedCall && f.option == withoutRetries && f.deployment == plain && f.event.cuts && f.says("gave up waiting")
		},
	},
	{
		"reference/commands.md", "A node client follows no redirects and retries no command",
		func(f flaw) bool { return f.fails("ForEachMaster", "MasterForKey") && f.isInterrupted() },
	},
	{
		"reference/connections.md", "Your `Dialer` or a hook wraps connections in a type of its own",
		func(f flaw) bool {
			return f.fails("ForEachMaster", "MasterForKey") && f.event.cuts && f.option == withWrappingDialer
		},
	},
}

func acceptedLossFor(f flaw) *acceptedLoss {
	if i := slices.IndexFunc(acceptedLosses, func(loss *acceptedLoss) bool { return loss.covers(f) }); i >= 0 {
		return acceptedLosses[i]
	}
	return nil
}

func (f flaw) says(text string) bool { return strings.Contains(f.text, text) }

func (f flaw) fails(calls ...string) bool {
	return f.kind == failedCall && slices.Contains(calls, f.call.name)
}

// isInterrupted reports whether the event can close a connection under the call.
func (f flaw) isInterrupted() bool { return f.event.cuts && f.pace != idle }

func (f flaw) hasTimedOut() bool {
	return f.option == withShortReadTimeout && f.says("read timeout")
}

func (f flaw) meetsDeadMaster() bool {
	return f.event.killsMaster && f.pace != idle && f.mayBeStale()
}
