//go:build integration

package difftest

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A mask removes the parts of a reply that may differ between the sides. Errors are never masked.
type mask func(value) value

// masks lists all differences that TestServerCommandsReplyLikeRedis accepts, with their reasons.
var masks = map[string]mask{
	// Redis returns the elements of a hash table in a random order.
	"sorted":    sorted.reduce,
	"pairs":     pairs.reduce,
	"unordered": everywhere(sorted.reduce),

	// These masks ignore the content of a reply. They are for random values, for times, and for the payload of
	// FUNCTION DUMP. That payload differs because only Redis compresses it.
	"types":  everywhere(func(v value) value { v.text = ""; return v }),
	"length": func(v value) value { v.text = strconv.Itoa(len(v.text)); return v },

	// Ignore addresses, ages and buffer sizes, which differ between any two servers. The pattern also removes any
	// value that is only a number, in order to ignore the age of an entry in ACL LOG.
	"clients": without(`\b(l?addr|fd|age|idle|qbuf|qbuf-free|\w+-mem|rbs|rbp|obl|oll|omem|events)=\S*|^[\d.]+$`),
	"monitor": without(`^[\d.]+ \[0 \S+\]`),
	"slowlog": everywhere(withoutSlowlogTimes),

	// Ignore the text of ACL rules for commands, such as "+get". An embedded node shows these rules as they were
	// given, but Redis rewrites them in an equivalent form. The test uses ACL DRYRUN to compare their effect instead.
	"rules": without(`(^| )[+-][^ )]+`),

	// These replies contain durations, amounts of memory, and facts about the process.
	"histogram": func(v value) value { return pairs.reduce(everywhere(withoutBuckets)(v)) },
	"labels":    everywhere(withoutNumber),
	"fields":    without(`:([^#\r][^\r]*)?\r`),
	"counters":  infoCounters,
}

// everywhere returns a mask that applies m to all nested elements of a reply, and then to the reply
// itself.
func everywhere(m mask) mask {
	return func(v value) value {
		for i, elem := range v.elems {
			v.elems[i] = everywhere(m)(elem)
		}
		return m(v)
	}
}

// without returns a mask that removes the matches of a pattern from all values except integers.
func without(pattern string) mask {
	matches := regexp.MustCompile(pattern)
	return everywhere(func(v value) value {
		if v.kind != resp.Int {
			v.text = matches.ReplaceAllString(v.text, "")
		}
		return v
	})
}

func withoutNumber(v value) value {
	if _, err := strconv.ParseFloat(v.text, 64); err == nil {
		v.text = ""
	}
	return v
}

// withoutSlowlogTimes reduces a SLOWLOG entry to the command's arguments and the client name.
func withoutSlowlogTimes(v value) value {
	if len(v.elems) == 6 && v.elems[0].kind == resp.Int {
		v.elems = []value{v.elems[3], v.elems[5]}
	}
	return v
}

func withoutBuckets(v value) value {
	if len(v.elems) == 4 && v.elems[2].text == "histogram_usec" {
		v.elems[3].elems = nil
	}
	return v
}

// measuredFields matches the parts of INFO that depend on time, or on how the network delivers the bytes.
var measuredFields = regexp.MustCompile(`usec\w*=[\d.]+|(instantaneous_|total_net_|total_reads|total_writes|client_recent_|reply_buffer_|expire_cycle|maxclients)\S+`)

func infoCounters(v value) value {
	lines := strings.Fields(measuredFields.ReplaceAllString(v.text, ""))
	slices.Sort(lines)
	v.text = strings.Join(lines, " ")
	return v
}
