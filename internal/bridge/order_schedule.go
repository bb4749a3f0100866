package bridge

import (
	"cmp"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
)

// maxRounds leaves one round for each rank. The writes of the last round are not waited for: if the same keys take turns in several
// ranks, each turn would otherwise need a round of its own.
const maxRounds = int(ranks)

// A schedule gives each command the earliest round in which it overtakes neither a command with its hash tag, nor a write that it
// waits for. Keys without a common tag need no order, even if they share a slot by chance.
type schedule struct {
	rounds [][]redis.Cmder
	first  int // the earliest round that the next command may join
	tags   map[string]lastOfTag

	// places is from placesOfRemovals. If it is nil, a removal waits for all kinds of writes, and all kinds wait for it.
	places    map[removalKind]rank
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
func scheduleOf(records [][]step, places map[removalKind]rank, mustFit bool) *schedule {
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
			seenAs = p.places[s.kind()]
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

// placesOfRemovals is for a pipeline that repeats a pattern, in which removals and pushes cannot all wait for each other. For each kind
// of removal, it returns the highest rank that the pattern has ahead of it: in `ZADD; LREM; ZADD; LREM`, LREM follows the indexes, and
// in `DEL; RPUSH; DEL; RPUSH`, DEL only the stores. A rank is ahead if it comes before the first such removal, and not after the last.
func placesOfRemovals(records [][]step) map[removalKind]rank {
	var first, last [ranks]int // positions of the writes of each rank, from 1 on
	firstOf, lastOf, at := make(map[removalKind]int), make(map[removalKind]int), 0
	for _, record := range records {
		for _, s := range record {
			at++
			first[s.rank], last[s.rank] = cmp.Or(first[s.rank], at), at
			if s.rank == removes {
				firstOf[s.kind()], lastOf[s.kind()] = cmp.Or(firstOf[s.kind()], at), at
			}
		}
	}
	places := make(map[removalKind]rank)
	for kind := range firstOf {
		places[kind] = stores
		for _, r := range []rank{indexes, queues} {
			if first[r] > 0 && first[r] < firstOf[kind] && last[r] < lastOf[kind] {
				places[kind] = r
			}
		}
	}
	return places
}
