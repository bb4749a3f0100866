//go:build integration

package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// do runs a command. It returns the reply and the keys that the command has
// changed.
func do(e *Engine, line string) (reply string, changed []string) {
	c := Call{Proto: resp.RESP2, Now: time.UnixMilli(1000)}
	for word := range quotedWords(line) {
		c.Args = append(c.Args, []byte(word))
	}
	reply, result := run(e, c)
	return reply, append(changed, result.Changed...)
}

// The node needs the list of changed keys for WATCH, blocked clients and replicas.
func TestExecReportsChangedKeys(t *testing.T) {
	m := New()
	for _, tt := range []struct {
		command string
		changed []string
	}{
		{"SET s v", []string{"s"}},
		{"SET s w NX", nil},
		{"SET s w NX GET", nil},
		{"GETEX s", nil},
		{"GETEX s PERSIST", nil},
		{"GETEX s EX 10", []string{"s"}},
		{"PERSIST s", []string{"s"}},
		{"PERSIST s", nil},
		{"SETRANGE s 0 \"\"", nil},
		{"COPY s c", []string{"c"}},
		{"COPY s c", nil},
		{"DEL nosuch c", []string{"c"}},
		{"RPUSH s x", nil},
		{"RPUSH l a b", []string{"l"}},
		{"LPOP l 0", nil},
		{"LREM l 0 nosuch", nil},
		{"RPOPLPUSH l m", []string{"m", "l"}},
		{"LMPOP 2 nosuch l LEFT", []string{"l"}},
		{"SADD t a", []string{"t"}},
		{"SADD t a", nil},
		{"SMOVE t t a", nil},
		{"SINTERSTORE u t nosuch", nil},
		{"SUNIONSTORE u t nosuch", []string{"u"}},
		{"ZADD z 1 a", []string{"z"}},
		{"ZADD z 1 a", nil},
		{"ZADD z GT 0 a", nil},
		{"ZRANGE z 0 -1", nil},
		{"ZUNIONSTORE y 2 z t", []string{"y"}},
		{"EXPIRE s -1", []string{"s"}},
		{"XADD x 1-1 f v", []string{"x"}},
		{"XADD z 1-1 f v", nil},
	} {
		reply, changed := do(m, tt.command)
		require.Equal(t, tt.changed, changed, "%s -> %q", tt.command, reply)
	}
}

// If a key is removed and created again, the new key has no expiry time.
func TestRemovedKeyLosesItsExpiryTime(t *testing.T) {
	m := New()
	for _, end := range []string{"DEL k", "SET k v", "RENAME k other", "SPOP k 9", "SINTERSTORE k k nosuch"} {
		t.Run(end, func(t *testing.T) {
			do(m, "DEL k")
			do(m, "SADD k a")
			m.SetDeadline("k", time.UnixMilli(5000))
			at, ok := m.Deadline("k")
			require.True(t, ok)
			require.Equal(t, int64(5000), at.UnixMilli())
			do(m, end)
			_, ok = m.Deadline("k")
			require.False(t, ok)
			do(m, "SETNX k v")
			_, ok = m.Deadline("k")
			require.False(t, ok)
		})
	}
	m.SetDeadline("nosuch", time.UnixMilli(5000))
	_, ok := m.Deadline("nosuch")
	require.False(t, ok)
}

// Snapshot must return the same value that was passed to Install.
func TestSnapshotCanBeInstalled(t *testing.T) {
	m := New()
	for _, v := range []rdb.Value{
		{Kind: rdb.String, Str: "text"},
		{Kind: rdb.List, Items: []string{"b", "a", "b"}},
		{Kind: rdb.Set, Items: []string{"a", "b"}},
		{Kind: rdb.Hash, Items: []string{"f", "v", "g", ""}},
		{Kind: rdb.ZSet, Members: []rdb.Member{{Name: "b", Score: 0.1}, {Name: "a", Score: 2}}},
	} {
		m.Install("k", v)
		got, err := m.Snapshot("k")
		require.NoError(t, err)
		require.Equal(t, v, got)
		require.Equal(t, v.Kind.String(), m.Type("k"))
	}
	require.True(t, m.Delete("k"))
	_, err := m.Snapshot("k")
	require.ErrorIs(t, err, ErrNoKey)
}

// run finds the command as the node does, and runs it.
func run(e *Engine, c Call) (string, Result) {
	spec, err := command.Default().Find(c.Args)
	if err != nil {
		return "-ERR " + err.Error() + "\r\n", Result{}
	}
	c.Name = spec.Name
	reply, result := e.Exec(nil, c)
	return string(reply), result
}

// The engine does not recompute the size of a value, but adjusts it after each change. After many changes, the size
// must still equal the size of a newly created value with the same contents.
func TestSizesDoNotDrift(t *testing.T) {
	e := New()
	for line := range strings.SplitSeq("RPUSH l a bb ccc dddd;LPUSH l eeeee;LSET l 1 long;LREM l 0 bb;LINSERT l AFTER ccc x;LPOP l;LTRIM l 0 1;"+
		"HSET h f 1 g 22;HSET h f 333;HDEL h g;COPY h i;SADD s a bb;SREM s a;ZADD z 1 a 2 bb 3 a;ZPOPMIN z;RENAME z s;DEL l h i s", ";") {
		do(e, line)
		fresh := New()
		for key := range e.Keys() {
			v, _ := e.Snapshot(key)
			fresh.Install(key, v)
		}
		require.Equal(t, fresh.TotalSize(), e.TotalSize(), line)
	}
}
