package refnode

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A debugCommand is a subcommand of DEBUG, with its minimum and maximum number of arguments.
type debugCommand struct {
	least, most int
	run         handler
}

var debugCommands = map[string]debugCommand{
	"sleep":             {1, 1, (*request).debugSleep},
	"error":             {1, 1, func(r *request) { r.fail(r.arg(2)) }},
	"protocol":          {1, 1, (*request).debugProtocol},
	"object":            {1, 1, (*request).debugObject},
	"populate":          {1, 3, (*request).debugPopulate},
	"reload":            {0, 0, (*request).debugReload},
	"digest":            {0, 0, func(r *request) { r.simple(r.node.keys.data.Digest()) }},
	"digest-value":      {0, math.MaxInt, (*request).debugDigestValues},
	"set-active-expire": {1, 1, (*request).debugActiveExpire},

	"set-disable-deny-scripts": {1, 1, func(r *request) { r.setFlag(&r.node.settings.debugInScripts, r.arg(2) != "0") }},

	// The following subcommands only reply OK. They control Redis internals that this node lacks and that
	// clients cannot observe.
	"log":                        {1, 1, (*request).ok},
	"pause-cron":                 {1, 1, (*request).ok},
	"quicklist-packed-threshold": {1, 1, (*request).ok},
	"replybuffer":                {2, 2, (*request).ok},
}

func (r *request) debug() {
	name, n := strings.ToLower(r.arg(1)), len(r.args)-2
	switch c, ok := debugCommands[name]; {
	case name == "help":
		r.helpWithNames(slices.Sorted(maps.Keys(debugCommands)))
	case !ok:
		r.fail("ERR DEBUG " + strings.ToUpper(name) + " is not supported by clustertest")
	case n < c.least || n > c.most:
		r.failSubcommand()
	default:
		c.run(r)
	}
}

// debugSleep blocks the whole node.
func (r *request) debugSleep() {
	seconds, _ := strconv.ParseFloat(r.arg(2), 64) // as in Redis, an invalid number means 0
	r.node.sleep(seconds)
	r.ok()
}

func (r *request) debugObject() {
	const framing = 11 // bytes that a DUMP payload uses for its type, version and checksum
	key, data := r.arg(2), r.node.keys.data
	payload, err := r.node.dumpPayload(key)
	if err != nil {
		r.fail("ERR no such key")
		return
	}
	r.simple(fmt.Sprintf("Value at:%p refcount:1 encoding:%s serializedlength:%d lru:%d lru_seconds_idle:%d",
		data.Usage(key), data.Encoding(key), len(payload)-framing, lruClock(data.Usage(key).At), r.idleSeconds(key)))
}

func lruClock(unixMillis int64) int64 { return unixMillis / 1000 % (1 << 24) }

// debugPopulate runs DEBUG POPULATE count [prefix [size]]. As in Redis, the command creates the keys even if this node
// does not own their slots, and does not send them to replicas.
func (r *request) debugPopulate() {
	const maxBytes, keyOverhead = 1 << 30, 256
	args := append(slices.Clone(r.args[2:]), toBytes("key", "0")[len(r.args)-3:]...)
	count, ok1 := decimal.Parse(args[0])
	size, ok2 := decimal.Parse(args[2])
	switch {
	case !ok1 || !ok2 || count < 0 || size < 0:
		r.fail("ERR value is out of range, must be positive")
		return
	case count > maxBytes/(min(size, maxBytes)+int64(len(args[1]))+keyOverhead):
		r.fail("ERR clustertest populates at most 1 GiB at once")
		return
	}
	for i := int64(0); i < count && r.node.ctx.Err() == nil; i++ {
		key, value := fmt.Sprintf("%s:%d", args[1], i), fmt.Appendf(nil, "value:%d", i)
		if size > 0 {
			value = append(value, make([]byte, size)...)[:size]
		}
		if !r.node.keys.has(key) {
			r.node.setValue(key, rdb.Value{Kind: rdb.String, Str: string(value)}, time.Time{})
		}
	}
	r.ok()
}

// debugReload runs DEBUG RELOAD: it encodes every value in the RDB format and decodes it again. As a side effect, a
// collection that has shrunk enough gets its compact encoding (listpack or intset) back.
func (r *request) debugReload() {
	for _, key := range slices.Collect(r.node.keys.data.Keys()) {
		payload, _ := r.node.dumpPayload(key)
		v, err := rdb.ParsePayload(payload)
		if err != nil {
			r.fail("ERR Error trying to load the RDB dump: " + err.Error())
			return
		}
		at, _ := r.node.keys.data.Deadline(key)
		r.node.setValue(key, v, at)
	}
	r.ok()
}

func (r *request) debugActiveExpire() {
	for _, k := range r.node.databases {
		k.lazy = r.arg(2) == "0"
	}
	r.ok()
}

func (r *request) debugDigestValues() {
	r.array(len(r.args) - 2)
	for _, key := range r.args[2:] {
		r.simple(r.node.keys.data.DigestValue(string(key)))
	}
}

// protocolSamples are the replies to DEBUG PROTOCOL in RESP2 and RESP3. Client libraries test their parsers with them.
var protocolSamples = map[string][2]string{
	"string":   {"$11\r\nHello World\r\n"},
	"integer":  {":12345\r\n"},
	"array":    {"*3\r\n:0\r\n:1\r\n:2\r\n"},
	"double":   {"$5\r\n3.141\r\n", ",3.141\r\n"},
	"bignum":   {"$37\r\n1234567999999999999999999999999999999\r\n", "(1234567999999999999999999999999999999\r\n"},
	"null":     {"$-1\r\n", "_\r\n"},
	"set":      {"*3\r\n:0\r\n:1\r\n:2\r\n", "~3\r\n:0\r\n:1\r\n:2\r\n"},
	"map":      {"*6\r\n:0\r\n:0\r\n:1\r\n:1\r\n:2\r\n:0\r\n", "%3\r\n:0\r\n#f\r\n:1\r\n#t\r\n:2\r\n#f\r\n"},
	"true":     {":1\r\n", "#t\r\n"},
	"false":    {":0\r\n", "#f\r\n"},
	"verbatim": {"$25\r\nThis is a verbatim\nstring\r\n", "=29\r\ntxt:This is a verbatim\nstring\r\n"},
	"attrib": {
		"$39\r\nSome real reply following the attribute\r\n",
		"|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123\r\n:90\r\n$39\r\nSome real reply following the attribute\r\n",
	},
	"push": {
		"-ERR RESP2 is not supported by this command\r\n",
		">2\r\n$16\r\nserver-cpu-usage\r\n:42\r\n$40\r\nSome real reply following the push reply\r\n",
	},
}

func (r *request) debugProtocol() {
	sample, ok := protocolSamples[strings.ToLower(r.arg(2))]
	if !ok {
		r.fail("ERR Wrong protocol type name. Please use one of the following: " +
			"string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false")
		return
	}
	r.out = append(r.out, cmp.Or(sample[r.session.proto-resp.RESP2], sample[0])...)
}
