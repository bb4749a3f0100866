package bridge

import (
	"cmp"
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// One server runs a pipeline in order, but the masters of a cluster run their shares at the same time. Libraries rely on the order
// where one write tells other processes about another: they store a job, and then queue its ID. So such a write goes into a later
// round than the writes before it. A round trip at each change of the master would keep the whole order, but would make a bulk load
// as slow as single commands.

// A rank says how directly a write tells other processes about data. A write waits for the earlier writes of lower ranks.
type rank uint8

const (
	stores rank = iota
	indexes
	queues
	publishes
	ranks
)

func rankOf(name string) rank {
	switch name {
	case "sadd", "zadd":
		return indexes
	case "lpush", "rpush", "lpushx", "rpushx", "xadd":
		return queues
	case "publish", "spublish":
		return publishes
	}
	return stores
}

// inRounds divides a pipeline into rounds, or returns nil if it needs only one.
func (s *session) inRounds(ctx context.Context, cmds []redis.Cmder) (rounds [][]redis.Cmder) {
	announces := func(cmd redis.Cmder) bool { return rankOf(cmd.Name()) != stores }
	if s.hasNodeClients || !slices.ContainsFunc(cmds[1:], announces) || slices.ContainsFunc(cmds, concernsWholePipeline) {
		return nil // a redis.ClusterClient promises no order between slots
	}
	p := schedule{slots: make(map[uint16]lastInSlot)}
	for _, cmd := range cmds {
		round := p.add(cmd)
		if round == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[round] = append(rounds[round], cmd)
	}
	if len(rounds) == 1 || !s.backend.HasSeveralMasters(ctx) {
		return nil
	}
	return rounds
}

// concernsWholePipeline reports whether the backend must see cmd together with all other commands of its pipeline.
func concernsWholePipeline(cmd redis.Cmder) bool {
	return cmd.Name() == "wait" || cmd.Name() == "waitaof" || cmd.Name() == "select"
}

// runRounds runs one round after the other. After a write that has failed without a result, it fails the later rounds.
func (s *session) runRounds(ctx context.Context, rounds [][]redis.Cmder) {
	isLost := func(cmd redis.Cmder) bool { return mayWrite(cmd) && routing.OutcomeOf(cmd.Err()) != routing.Done }
	stopped := false
	for _, round := range rounds {
		if stopped {
			spread(errStopped, round)
			continue
		}
		spread(s.backend.ProcessPipeline(ctx, round), round)
		stopped = slices.ContainsFunc(round, isLost)
	}
}

// A schedule gives each command the earliest round in which it overtakes neither a command of its slot, nor a write of a lower rank.
type schedule struct {
	slots       map[uint16]lastInSlot
	writes      [ranks]lastWrites
	first, last int // the rounds that the next command may join, unless it begins a new one
}

// lastInSlot describes the last command of a slot.
type lastInSlot struct {
	round int
	key   string
	rank  rank
}

// lastWrites describes the last round that has writes of one rank.
type lastWrites struct {
	end  int // that round plus one, or 0 if there is none
	slot int // the slot of all these writes, or severalSlots
}

const severalSlots = -1

// add returns the round of the next command.
func (p *schedule) add(cmd redis.Cmder) (round int) {
	keys, own := keysOf(cmd), rankOf(cmd.Name())
	round, slot := p.first, severalSlots
	if len(keys) == 0 && own != publishes { // the command may concern any key
		round, p.first = p.last, p.last
	}
	for i, key := range keys {
		at := slotOf(key)
		round = max(round, p.slots[at].round)
		if i == 0 {
			slot = int(at)
		} else if slot != int(at) {
			slot = severalSlots
		}
	}
	for _, earlier := range p.writes[:own] {
		if earlier.slot != slot || slot == severalSlots {
			round = max(round, earlier.end)
		} else {
			round = max(round, earlier.end-1) // other slots may have writes in the round before
		}
	}
	if len(keys) == 1 {
		if before := p.slots[slotOf(keys[0])]; before.key == keys[0] {
			own = max(own, before.rank) // the EXPIRE of a set is no reason for the next set to wait
		}
	}
	for _, key := range keys {
		p.slots[slotOf(key)] = lastInSlot{round, key, own}
	}
	if mayWrite(cmd) {
		p.writes[own].add(round, slot)
	}
	p.last = max(p.last, round)
	return round
}

func (w *lastWrites) add(round, slot int) {
	switch cmp.Compare(round+1, w.end) {
	case 1:
		*w = lastWrites{round + 1, slot}
	case 0:
		if slot != w.slot {
			w.slot = severalSlots
		}
	}
}

// keysOf returns the keys of a command, or nil if they are unknown.
func keysOf(cmd redis.Cmder) (keys []string) {
	args := cmd.Args()
	info, known := command.LookupArgs(args)
	if !known {
		return nil
	}
	positions, _ := info.AppendKeys(nil, args)
	for _, i := range positions {
		keys = append(keys, args[i].(string))
	}
	return keys
}

func slotOf(key string) uint16 {
	slot, _ := command.KeySlot(key) // a string can always be encoded
	return slot
}
