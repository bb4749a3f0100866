package refnode

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/engine"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// settings contains the values of the CONFIG parameters that the node does not store elsewhere.
type settings struct {
	values       map[string]string
	events       string // notify-keyspace-events
	outputLimits map[string]outputLimit

	// These fields cache parsed parameter values, so that commands do not have to parse them again. They are set by
	// applySettings.
	maxMemory, maxData, maxUnsent int64
	minReplicas, maxTrackedKeys   int
	slowMicros, spikeMillis       int64

	// debugInScripts lets scripts call DEBUG PROTOCOL and DEBUG SLEEP. Scripts still cannot call other commands that
	// have the "noscript" flag, because those commands need a connection.
	debugInScripts bool
	checksIdle     bool // a timer that calls closeIdle is running
}

func defaultSettings() settings {
	s := settings{values: map[string]string{}}
	s.outputLimits, _ = parseOutputLimits("normal 0 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60")
	for _, p := range parameterNamed {
		if p.load == nil {
			s.values[p.name] = p.initial
		}
	}
	return s
}

// number returns the value of a numeric parameter.
func (s *settings) number(name string) int64 {
	n, _ := decimal.Parse(s.values[name])
	return n
}

func (s *settings) count(name string) int { return int(min(s.number(name), math.MaxInt32)) }

// applySettings makes changed values take effect.
func (n *Node) applySettings() {
	const maxStringBytes = 512 << 20 // with a higher limit, a single command could make the test process run out of memory
	s := &n.settings
	s.maxMemory, s.minReplicas = s.number("maxmemory"), s.count("min-replicas-to-write")
	s.slowMicros, s.spikeMillis = s.number("slowlog-log-slower-than"), s.number("latency-monitor-threshold")
	s.maxData, s.maxUnsent = maxDataBytes, min(cmp.Or(s.outputLimits["normal"].hard, maxUnsentBytes), maxUnsentBytes)
	s.maxTrackedKeys = s.count("tracking-table-max-keys")
	n.users.OpenChannels = s.values["acl-pubsub-default"] == "allchannels"
	n.keys.data.Limits = engine.Limits{
		HashEntries: s.count("hash-max-listpack-entries"), HashValue: s.count("hash-max-listpack-value"),
		ZSetEntries: s.count("zset-max-listpack-entries"), ZSetValue: s.count("zset-max-listpack-value"),
		StreamEntries: s.count("stream-node-max-entries"), StreamBytes: s.count("stream-node-max-bytes"),
		IntsetEntries: s.count("set-max-intset-entries"), SparseBytes: s.count("hll-sparse-max-bytes"),
		StringBytes: min(s.count("proto-max-bulk-len"), maxStringBytes), ReplyBytes: n.keys.data.Limits.ReplyBytes,
	}
	for _, k := range n.databases {
		k.data.Limits = n.keys.data.Limits
	}
	n.scheduleIdleCheck()
}

// An outputLimit limits a client's unread output, in bytes. 0 means no limit. The client is disconnected when it
// exceeds the hard limit, or stays above the soft limit for the given number of seconds.
type outputLimit struct{ hard, soft, seconds int64 }

var outputClasses = []string{"normal", "slave", "pubsub"}

func parseOutputLimits(value string) (limits map[string]outputLimit, problem string) {
	words := strings.Fields(strings.ReplaceAll(strings.ToLower(value), "replica", "slave"))
	if len(words)%4 != 0 {
		return nil, "Wrong number of arguments in buffer limit configuration."
	}
	limits = map[string]outputLimit{}
	for w := range slices.Chunk(words, 4) {
		if !slices.Contains(outputClasses, w[0]) {
			return nil, "Invalid client class specified in buffer limit configuration."
		}
		var numbers [3]int64
		for i, validate := range []validator{memory(0), memory(0), integer(0, math.MaxInt32)} {
			text, problem := validate(w[1+i])
			if problem != "" {
				return nil, "Error in hard, soft or soft_seconds setting in buffer limit configuration."
			}
			numbers[i], _ = decimal.Parse(text)
		}
		limits[w[0]] = outputLimit{numbers[0], numbers[1], numbers[2]}
	}
	return limits, ""
}

func checkOutputLimits(value string) (kept, problem string) {
	_, problem = parseOutputLimits(value)
	return value, problem
}

func storeOutputLimits(n *Node, value string) {
	limits, _ := parseOutputLimits(value)
	maps.Copy(n.settings.outputLimits, limits)
}

func shownOutputLimits(n *Node) string {
	var parts []string
	for _, class := range outputClasses {
		l := n.settings.outputLimits[class]
		parts = append(parts, fmt.Sprintf("%s %d %d %d", class, l.hard, l.soft, l.seconds))
	}
	return strings.Join(parts, " ")
}
