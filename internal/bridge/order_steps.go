package bridge

import (
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/command"
)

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

// A step is a command of a pipeline.
type step struct {
	cmd        redis.Cmder
	name       string
	keys       []string
	tag        string // the hash tag of all its keys, or severalTags
	rank       rank
	writes     bool
	isRefilled bool // the next command fills its key
}

func (s step) fills(keys []string) bool {
	return s.writes && s.rank != removes && !s.setsExpiry() && slices.Equal(s.keys, keys)
}

// A removalKind stands for the removals that have the same place in each repetition of a pattern.
type removalKind struct {
	name       string
	isRefilled bool
}

func (s step) kind() removalKind { return removalKind{s.name, s.isRefilled} }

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
			record[i].isRefilled = i+1 < len(record) && record[i+1].fills(s.keys)
			if s.rank == removes && isUpkeep(record, i) {
				record[i].rank = stores
			}
		}
	}
	return records
}

// isUpkeep reports whether the step at position i only clears or trims a key that its neighbour fills, as in `DEL k; RPUSH k` and
// `LPUSH k; LTRIM k`. Such a removal moves no data.
func isUpkeep(record []step, i int) bool {
	s := record[i]
	clears := s.name == "del" || s.name == "unlink"
	trims := strings.HasSuffix(s.name, "trim") || strings.HasPrefix(s.name, "zremrange")
	return ((clears || trims) && s.isRefilled) || (trims && i > 0 && record[i-1].fills(s.keys))
}
