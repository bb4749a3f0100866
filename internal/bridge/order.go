package bridge

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// One server runs a pipeline in order, but the masters of a cluster run their shares at the same time. Libraries rely on the order
// where one write tells other processes about another: they store a job, and then queue its ID. They also rely on it to move data: they
// store a copy, and then remove the original. So such a write goes into a later round than the writes before it. A round trip at each
// change of the master would keep the whole order, but would make a bulk load as slow as single commands.

// A rank says how directly a write tells other processes about data. A write waits for the earlier writes of lower ranks.
type rank uint8

const (
	stores rank = iota
	indexes
	queues
	removes
	publishes
	ranks
)

// maxRounds leaves one round for each rank. The writes of the last round are not waited for: if the same keys take turns in several
// ranks, each turn would otherwise need a round of its own.
const maxRounds = int(ranks)

func rankOf(call command.Call) rank {
	switch call.Name {
	case "sadd", "zadd":
		return indexes
	case "lpush", "rpush", "lpushx", "rpushx", "xadd":
		return queues
	case "publish", "spublish":
		return publishes
	}
	if call.Traits&command.Removes != 0 || call.Name == "xack" {
		return removes
	}
	return stores
}

// inRounds divides a pipeline into rounds, or returns nil if it needs only one.
func (s *session) inRounds(ctx context.Context, cmds []redis.Cmder) (rounds [][]redis.Cmder) {
	mayWait := func(cmd redis.Cmder) bool { return rankOf(command.CallOf(cmd)) != stores }
	if s.hasNodeClients || !slices.ContainsFunc(cmds[1:], mayWait) || slices.ContainsFunc(cmds, concernsWholePipeline) {
		return nil // a redis.ClusterClient promises no order between slots
	}
	p := bestSchedule(recordsOf(cmds))
	if len(p.rounds) == 1 || !s.backend.HasSeveralMasters(ctx) {
		return nil
	}
	return p.rounds
}

// concernsWholePipeline reports whether the backend must see cmd together with all other commands of its pipeline.
func concernsWholePipeline(cmd redis.Cmder) bool {
	return cmd.Name() == "wait" || cmd.Name() == "waitaof" || cmd.Name() == "select"
}

// runRounds runs one round after the other. After a write that has failed without a result, it fails the later rounds.
func (s *session) runRounds(ctx context.Context, rounds [][]redis.Cmder) {
	isLost := func(cmd redis.Cmder) bool {
		return command.MayWrite(cmd) && routing.OutcomeOf(cmd.Err()) != routing.Done
	}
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

// A step is a command of a pipeline.
type step struct {
	cmd    redis.Cmder
	name   string
	keys   []string
	tag    string // the hash tag of all its keys, or severalTags
	rank   rank
	writes bool
}

func (s step) setsExpiry() bool { return strings.Contains(s.name, "expire") }

// severalTags is no hash tag, because a tag is never empty. Only the empty key shares it, and merely waits more.
const severalTags = ""

// recordsOf divides a pipeline into records: runs of commands with one hash tag, such as those for one user.
func recordsOf(cmds []redis.Cmder) (records [][]step) {
	steps, from := make([]step, len(cmds)), 0
	for i, cmd := range cmds {
		call := command.CallOf(cmd)
		s := step{cmd: cmd, name: call.Name, keys: slices.Collect(call.Keys), rank: rankOf(call), writes: call.Flags&command.ReadOnly == 0}
		if len(s.keys) > 0 {
			s.tag = hashtag.Extract(s.keys[0])
		}
		if slices.ContainsFunc(s.keys, func(key string) bool { return hashtag.Extract(key) != s.tag }) {
			s.tag = severalTags
		}
		steps[i] = s
		if i > 0 && (s.tag != steps[from].tag || s.tag == severalTags) {
			records, from = append(records, steps[from:i]), i
		}
	}
	records = append(records, steps[from:])
	for _, record := range records {
		for i, s := range record {
			if s.rank == removes && isUpkeep(record, i) {
				record[i].rank = stores
			}
		}
	}
	return records
}

// placesOfRemovals is for a pipeline that repeats a pattern, in which removals and pushes cannot all wait for each other. For the name of
// each removal, it returns the highest rank that the pattern has ahead of it: in `ZADD; LREM; ZADD; LREM`, LREM follows the indexes, and
// in `DEL; RPUSH; DEL; RPUSH`, DEL only the stores. A rank is ahead if it comes before the first such removal, and not after the last.
func placesOfRemovals(records [][]step) map[string]rank {
	var first, last [ranks]int // positions of the writes of each rank, from 1 on
	firstOf, lastOf, at := make(map[string]int), make(map[string]int), 0
	for _, record := range records {
		for _, s := range record {
			at++
			first[s.rank], last[s.rank] = cmp.Or(first[s.rank], at), at
			if s.rank == removes {
				firstOf[s.name], lastOf[s.name] = cmp.Or(firstOf[s.name], at), at
			}
		}
	}
	places := make(map[string]rank)
	for name := range firstOf {
		places[name] = stores
		for _, r := range []rank{indexes, queues} {
			if first[r] > 0 && first[r] < firstOf[name] && last[r] < lastOf[name] {
				places[name] = r
			}
		}
	}
	return places
}

// isUpkeep reports whether the step at position i only clears or trims a key that its neighbour fills, as in `DEL k; RPUSH k` and
// `LPUSH k; LTRIM k`. Such a removal moves no data.
func isUpkeep(record []step, i int) bool {
	s := record[i]
	clears := s.name == "del" || s.name == "unlink"
	trims := strings.HasSuffix(s.name, "trim") || strings.HasPrefix(s.name, "zremrange")
	fills := func(n int) bool {
		if n < 0 || n == len(record) {
			return false
		}
		other := record[n]
		return other.writes && other.rank != removes && !other.setsExpiry() && slices.Equal(other.keys, s.keys)
	}
	return ((clears || trims) && fills(i+1)) || (trims && fills(i-1))
}

// A schedule gives each command the earliest round in which it overtakes neither a command with its hash tag, nor a write that it
// waits for. Keys without a common tag need no order, even if they share a slot by chance.
type schedule struct {
	rounds [][]redis.Cmder
	first  int // the earliest round that the next command may join
	tags   map[string]lastOfTag

	// places is from placesOfRemovals. If it is nil, a removal waits for all kinds of writes, and all kinds wait for it.
	places    map[string]rank
	isCrowded bool // some command has needed more than maxRounds

	writes   [ranks]lastWrites // all but removals, by the rank that they have for later commands
	removals [ranks]lastWrites // by their place
	records  [ranks]lastWrites // all writes again, by the highest rank in their record
}

// lastOfTag describes the last command with a hash tag.
type lastOfTag struct {
	round   int
	key     string
	rank    rank
	removes bool
}

// lastWrites describes the last round that has writes of one kind.
type lastWrites struct {
	end int    // that round plus one, or 0 if there is none
	tag string // of all these writes, or severalTags
}

// bestSchedule keeps as much of the order as fits into maxRounds. The removals give way first, because a push that overtakes its data
// does harm in a healthy cluster, and an early removal only if a shard fails.
func bestSchedule(records [][]step) *schedule {
	if p := scheduleOf(records, nil, true); p != nil {
		return p
	}
	if p := scheduleOf(records, placesOfRemovals(records), true); p != nil {
		return p
	}
	for _, record := range records {
		for i, s := range record {
			if s.rank == removes {
				record[i].rank = stores
			}
		}
	}
	return scheduleOf(records, nil, false)
}

// scheduleOf returns nil if the records must fit, and do not.
func scheduleOf(records [][]step, places map[string]rank, mustFit bool) *schedule {
	p := &schedule{tags: make(map[string]lastOfTag), places: places}
	for _, record := range records {
		p.add(record)
		if p.isCrowded && mustFit {
			return nil
		}
	}
	return p
}

// add appends the commands of a record to their rounds.
func (p *schedule) add(record []step) {
	top := stores
	for _, s := range record {
		if s.rank != removes {
			top = max(top, s.rank)
		}
	}
	lowest := ranks // among the writes of the record so far
	for _, s := range record {
		round, seenAs := p.afterItsTags(s), s.rank
		var awaited []lastWrites
		switch {
		case s.rank == removes && p.places == nil:
			awaited, seenAs = p.writes[:removes], stores
		case s.rank == removes:
			seenAs = p.places[s.name]
			awaited = p.writes[:seenAs+1]
		case s.rank < removes && lowest < s.rank:
			// The push tells of the write in its own record. It does not wait for other records of that kind, but still for a plain
			// write, as in `SET job; INCR {q}count; LPUSH {q}list`.
			awaited = p.records[:s.rank]
		default:
			round, awaited = max(round, after(p.removals[:s.rank], s.tag)), p.writes[:s.rank]
		}
		round = max(round, after(awaited, s.tag))
		if round >= maxRounds {
			round, p.isCrowded = maxRounds-1, true
		}
		if before := p.tags[s.tag]; len(s.keys) == 1 && before.key == s.keys[0] && (!before.removes || s.setsExpiry()) {
			seenAs = max(seenAs, before.rank) // the EXPIRE of a set is no reason for the next set to wait
		}
		if s.writes {
			lowest = min(lowest, s.rank)
			p.records[max(top, seenAs)].add(round, s.tag)
		}
		p.place(s, round, seenAs)
	}
}

// afterItsTags returns the earliest round in which s overtakes no command that may use its keys.
func (p *schedule) afterItsTags(s step) int {
	if len(s.keys) == 0 && s.rank != publishes { // the command may concern any key
		p.first = max(0, len(p.rounds)-1)
	}
	round := p.first
	for _, key := range s.keys {
		round = max(round, p.tags[hashtag.Extract(key)].round)
	}
	return round
}

// place appends s to a round. Later commands take it for a write of the rank seenAs.
func (p *schedule) place(s step, round int, seenAs rank) {
	if round == len(p.rounds) {
		p.rounds = append(p.rounds, nil)
	}
	p.rounds[round] = append(p.rounds[round], s.cmd)
	for _, key := range s.keys {
		p.tags[hashtag.Extract(key)] = lastOfTag{round, key, seenAs, s.rank == removes}
	}
	if s.rank == removes {
		p.removals[seenAs].add(round, s.tag)
	} else if s.writes {
		p.writes[seenAs].add(round, s.tag)
	}
}

// after returns the earliest round in which a command with this tag follows all those writes.
func after(writes []lastWrites, tag string) (round int) {
	for _, w := range writes {
		if w.tag == tag && tag != severalTags {
			round = max(round, w.end-1) // other tags may have writes in the round before
		} else {
			round = max(round, w.end)
		}
	}
	return round
}

func (w *lastWrites) add(round int, tag string) {
	switch cmp.Compare(round+1, w.end) {
	case 1:
		*w = lastWrites{round + 1, tag}
	case 0:
		if tag != w.tag {
			w.tag = severalTags
		}
	}
}
