package bridge

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// callsFor returns the calls that a pipeline makes at the backend.
func callsFor(t *testing.T, commands string) []string {
	var b fakeBackend
	c := NewConn(&b, resp.RESP2, 0)
	defer c.Close()
	_, _ = c.Write(inline(commands))
	_, err := c.Read(make([]byte, 1))
	require.NoError(t, err)
	return b.calls
}

func TestWriteThatTellsOfDataWaitsForIt(t *testing.T) {
	for commands, want := range map[string][]string{
		"set a 1;set b 2;get c":                        {"set set get"},
		"get a;lpush q a":                              {"get lpush"},
		"set {t}a 1;lpush {t}q a":                      {"set lpush"},
		"set a 1;lpush q a;wait 1 0":                   {"set lpush wait"},
		"set a 1;lpush q a;set b 1;lpush q b":          {"set set", "lpush lpush"},
		"lpush q a;set b 1;lpush q b":                  {"lpush set", "lpush"},
		"set a 1;lpush q a;ltrim q 0 9;llen q;get a":   {"set get", "lpush ltrim llen"},
		"set a 1;zadd z 1 a;rpush q a;publish c a":     {"set", "zadd", "rpush", "publish"},
		"set a 1;lpush {t}q a;set {t}b 1;lpush r b":    {"set", "lpush set", "lpush"},
		"set a 1;lpush q a;flushdb;set b 1":            {"set", "lpush flushdb set"},
		"mset {t}a 1 b 2;lpush {t}q a":                 {"mset", "lpush"},
		"sadd a 1;expire a 9;sadd b 1;expire b 9":      {"sadd expire sadd expire"},
		"set a 1;set {t}b 1;sadd {t}s b;lpush {t}q a":  {"set set", "sadd lpush"},
		"set {t}a 1;publish {t}c a;set {t}b 1;get {t}": {"set set get", "publish"},

		"incr {a}n;rpush {a}q 1;incr {b}n;rpush {b}q 1": {"incr rpush incr rpush"},
		"set job 1;incr {q}n;lpush {q}list job":         {"set incr", "lpush"},
		"del lock;lpush q a":                            {"del", "lpush"},
		"del a;publish c a;del b;publish c b":           {"del del", "publish publish"},
	} {
		require.Equal(t, want, callsFor(t, commands), commands)
	}
}

func TestRemovalWaitsForEarlierWrites(t *testing.T) {
	for commands, want := range map[string][]string{
		"del a;del b;srem c x":   {"del del srem"},
		"set copy 1;del a":       {"set", "del"},
		"set {t}copy 1;del {t}a": {"set del"},
		"zadd later 1 a;lrem now 1 a;zadd later 1 b;lrem now 1 b":                          {"zadd", "lrem", "zadd", "lrem"},
		"rpush copy a;lrem q 1 a;rpush log a":                                              {"rpush", "lrem", "rpush"},
		"zadd z 1 a;lrem q 1 a;zadd z 1 b;lrem q 1 b;zadd z 1 c;lrem q 1 c":                {"zadd zadd zadd", "lrem lrem lrem"},
		"del a;rpush q a;del b;rpush q b;del c;rpush q c":                                  {"del del del", "rpush rpush rpush"},
		"rpush log x;del a;rpush q a;del b;rpush q b;del c;rpush q c":                      {"rpush del del del", "rpush rpush rpush"},
		"del a;rpush q a;lrem r 1 a;del b;rpush q b;lrem r 1 b;del c;rpush q c;lrem r 1 c": {"del del del", "rpush rpush rpush", "lrem lrem lrem"},
		"hset h a 1;lpush q a;hdel h x;hset h b 1;lpush q b;hdel h y;hset h c 1;lpush q c": {"hset hdel hset hdel hset", "lpush lpush lpush"},
		"zadd later 1 a;incr {q}n;lrem {q}now 1 a":                                         {"zadd incr", "lrem"},
		"rpush copy a;ltrim q 1 -1;expire q 9":                                             {"rpush", "ltrim expire"},
		"xadd out * f v;xack in group 1-1":                                                 {"xadd", "xack"},
		"set a 1;sadd s a;rpush q a;del b;publish c a":                                     {"set", "sadd", "rpush", "del", "publish"},
		"del a;rpush a 1;del b;rpush b 1":                                                  {"del rpush del rpush"},
		"lpush a 1;ltrim a 0 9;lpush b 1;ltrim b 0 9":                                      {"lpush ltrim lpush ltrim"},
	} {
		require.Equal(t, want, callsFor(t, commands), commands)
	}
	moves := slices.Repeat([]string{"lrem to 0 a;lpush to a;lrem from 1 a"}, 9)
	require.Equal(t, strings.Repeat(" lrem", 9)[1:], callsFor(t, strings.Join(moves, ";"))[1], "moves that avoid duplicates")
}

// The rows concern 10,000 different users, and then 50 that take turns.
func TestBulkLoadTakesFewRounds(t *testing.T) {
	for row, want := range map[string][2]int{
		"hset row%d f v;expire row%[1]d 9":                       {1, 1},
		"hset row%d f v;lpush queue row%[1]d":                    {2, 2},
		"hset {%d}:row f v;sadd {%[1]d}:tags x":                  {1, 1},
		"hset row%d f v;sadd tags%[1]d x":                        {2, 2},
		"del list%d;rpush list%[1]d x;expire list%[1]d 9":        {1, 1},
		"lpush feed%d x;ltrim feed%[1]d 0 99;expire feed%[1]d 9": {1, 1},
		"zadd later 1 job%d;lrem running 1 job%[1]d":             {2, 2},
		"zadd {%d}:done 1 x;lrem {%[1]d}:running 1 x":            {2, maxRounds},
		"rpush {%d}:events x;incr {%[1]d}:count":                 {maxRounds, maxRounds},
	} {
		for n, users := range []int{10_000, 50} {
			rows := make([]string, 10_000)
			for i := range rows {
				rows[i] = fmt.Sprintf(row, i%users)
			}
			assert.Equal(t, want[n], len(callsFor(t, strings.Join(rows, ";"))), "%s for %d users", row, users)
		}
	}
}
