package command

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// infoReply returns a reply to COMMAND INFO for one command.
func infoReply(firstKey int64, flags ...any) []any {
	return []any{[]any{"name", int64(-2), flags, firstKey, firstKey, int64(1)}}
}

// counted returns a Query with a fixed reply, and a pointer to its call counter.
func counted(reply []any, refused bool, err error) (Query, *int) {
	calls := new(int)
	return func(context.Context, string) ([]any, bool, error) {
		*calls++
		return reply, refused, err
	}, calls
}

func TestLearnedCommand(t *testing.T) {
	for name, test := range map[string]struct {
		args  []any
		reply []any
		want  Info
		keys  []int
	}{
		"write":          {fields("My.Add x k"), infoReply(2, "write"), Info{Name: "my.add", Arity: -3, Flags: Opaque | Write, Key: 2}, []int{2}},
		"read":           {fields("my.get k"), infoReply(1, "readonly"), Info{Name: "my.get", Arity: -2, Flags: Opaque | ReadOnly, Key: 1}, []int{1}},
		"no keys":        {fields("my.info"), infoReply(0), Info{Name: "my.info", Flags: Opaque | AnyNode}, nil},
		"new subcommand": {fields("CONFIG New x"), infoReply(2), Info{Name: "config|new", Arity: -3, Flags: Opaque, Key: 2}, []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			query, _ := counted(test.reply, false, nil)
			info, err := new(Learned).Lookup(t.Context(), test.args, query)
			require.NoError(t, err)
			require.Equal(t, test.want.asUnknown(), info)
			keys, err := info.AppendKeys(nil, test.args)
			require.NoError(t, err)
			require.Equal(t, test.keys, keys)
		})
	}
}

func TestLearnedCommandBlocksWithoutLimit(t *testing.T) {
	query, _ := counted(infoReply(1, "write", "blocking"), false, nil)
	info, err := new(Learned).Lookup(t.Context(), fields("my.pop k 1"), query)
	require.NoError(t, err)
	d, blocks := info.BlockTimeout(fields("my.pop k 1"))
	require.True(t, blocks)
	require.Zero(t, d)
}

func TestMovableKeysOfALearnedCommandComeFromItsSpecifications(t *testing.T) {
	spec := func(index, step int64) any {
		return []any{
			"begin_search", []any{"type", "index", "spec", []any{"index", index}},
			"find_keys", []any{"type", "keynum", "spec", []any{"keynumidx", int64(0), "firstkey", int64(1), "keystep", step}},
		}
	}
	for _, test := range []struct {
		spec any
		want []int
	}{{spec(1, 1), []int{2, 3}}, {spec(1, 0), nil}, {spec(-1, 1), nil}, {spec(9, 1), nil}, {"nonsense", nil}} {
		reply := infoReply(0, "write", "movablekeys")
		reply[0] = append(reply[0].([]any), nil, nil, []any{test.spec})
		query, _ := counted(reply, false, nil)
		args := fields("my.merge 2 a b")
		info, err := new(Learned).Lookup(t.Context(), args, query)
		require.NoError(t, err)
		require.Empty(t, info.Refusal())
		keys, err := info.AppendKeys(nil, args)
		require.NoError(t, err)
		require.Equal(t, test.want, keys, test.spec)
	}
}

func TestFirstArgumentIsTheKeyOfAnUnknownCommand(t *testing.T) {
	query, _ := counted([]any{nil}, false, nil)
	for line, want := range map[string][]int{"my.set k v": {1}, "my.set": nil, "config new k": {2}, "config new": nil} {
		info, err := new(Learned).Lookup(t.Context(), fields(line), query)
		require.NoError(t, err)
		keys, err := info.AppendKeys(nil, fields(line))
		require.NoError(t, err)
		require.Equal(t, want, keys, line)
	}
}

func TestAnswersAreRemembered(t *testing.T) {
	for name, test := range map[string]struct {
		reply   []any
		refused bool
		later   int // expected total number of queries after another lookup one hour later
	}{
		"known":   {infoReply(1), false, 1},
		"refused": {nil, true, 2},
		"unknown": {[]any{nil}, false, 2}, // the server is asked again, because a node may have loaded a module
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				query, calls := counted(test.reply, test.refused, nil)
				var l Learned
				lookup := func() {
					_, err := l.Lookup(t.Context(), fields("my.set k"), query)
					require.NoError(t, err)
				}
				lookup()
				lookup()
				require.Equal(t, 1, *calls)
				time.Sleep(time.Hour)
				stored, _ := l.Stored(fields("my.set k"))
				require.NotNil(t, stored, "a retry needs the keys")
				lookup()
				require.Equal(t, test.later, *calls)
			})
		})
	}
}

func TestFailedQueryIsRepeated(t *testing.T) {
	failure := errors.New("no node answers")
	query, calls := counted(nil, false, failure)
	var l Learned
	for range 2 {
		_, err := l.Lookup(t.Context(), fields("my.set k"), query)
		require.ErrorIs(t, err, failure)
	}
	require.Equal(t, 2, *calls)
}

func TestNumberOfAnswersIsLimited(t *testing.T) {
	var l Learned
	for i := range maxAnswers + 1 {
		l.put(strconv.Itoa(i), &Info{}, true)
	}
	require.Len(t, l.answers, 1)
}
