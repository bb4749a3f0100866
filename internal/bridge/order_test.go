package bridge

import (
	"fmt"
	"strings"
	"testing"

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
	} {
		require.Equal(t, want, callsFor(t, commands), commands)
	}
}

func TestBulkLoadTakesFewRounds(t *testing.T) {
	for row, limit := range map[string]int{
		"hset row%d f v;expire row%[1]d 9":      1,
		"hset row%d f v;lpush queue row%[1]d":   2,
		"hset {%d}:row f v;sadd {%[1]d}:tags x": 10,
		"hset row%d f v;sadd tags%[1]d x":       100, // a round ends when a row shares its slot with a set of that round
	} {
		rows := make([]string, 10_000)
		for i := range rows {
			rows[i] = fmt.Sprintf(row, i)
		}
		rounds := len(callsFor(t, strings.Join(rows, ";")))
		t.Log(row, rounds)
		require.LessOrEqual(t, rounds, limit, row)
	}
}
