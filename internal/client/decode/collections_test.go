//go:build integration

package decode

import (
	"context"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestCollectionsAreDecodedAsByGoRedis(t *testing.T) {
	const a = "$1\r\na\r\n"
	replies := []string{"*0\r\n", "%0\r\n", "~0\r\n", "*-1\r\n", "_\r\n", "-ERR no\r\n", a, "*1\r\n" + a}
	for _, header := range []string{"*2\r\n", "~2\r\n", "%1\r\n", "%2\r\n" + a + a, "|1\r\n+k\r\n+v\r\n*2\r\n"} {
		for _, other := range []string{"$0\r\n\r\n", "$2\r\n\r\n\r\n", "_\r\n", "$-1\r\n", ":1\r\n", "+b\r\n", ",1.5\r\n", "-ERR no\r\n"} {
			replies = append(replies, header+a+other, header+other+a)
		}
	}
	for _, raw := range replies {
		for _, ours := range []redis.Cmder{redis.NewStringSliceCmd(t.Context(), "x"), redis.NewMapStringStringCmd(t.Context(), "x")} {
			theirs, memory := ours.Clone(), []byte(raw)
			require.Equal(t, decoder.GoRedis(theirs, memory), decoder.Reply(ours, memory, false), "%q", raw)
			clear(memory)
			require.Equal(t, value(theirs), value(ours), "%q", raw)
		}
	}
}

func TestScoresAreDecodedAsByGoRedis(t *testing.T) {
	const a, pair = "$1\r\na\r\n", "*2\r\n$1\r\nb\r\n,2\r\n"
	replies := []string{"*0\r\n", "*-1\r\n", "*1\r\n" + a, "*2\r\n" + pair + a, "*2\r\n" + a + pair, "*1\r\n*1\r\n" + a}
	for _, score := range []string{
		",1.5\r\n", ",-0\r\n", ",1e-300\r\n", ",1e999\r\n", ",inf\r\n", ",-inf\r\n", ",\r\n", ",x\r\n",
		"$3\r\n1.5\r\n", "$4\r\n-inf\r\n", "$0\r\n\r\n", a, "+3\r\n", ":1\r\n", "_\r\n", "$-1\r\n", "-ERR no\r\n",
	} {
		replies = append(replies, score, "*2\r\n"+a+score, "*2\r\n"+score+score, "*2\r\n"+pair+"*2\r\n"+a+score)
	}
	for _, raw := range replies {
		for _, ours := range []redis.Cmder{redis.NewZSliceCmd(t.Context(), "x"), redis.NewFloatCmd(t.Context(), "x"), redis.NewCmd(t.Context(), "x")} {
			theirs, memory := ours.Clone(), []byte(raw)
			require.Equal(t, decoder.GoRedis(theirs, memory), decoder.Reply(ours, memory, false), "%q", raw)
			clear(memory)
			require.Equal(t, value(theirs), value(ours), "%T %q", ours, raw)
		}
	}
}

func TestPagesOfScansAreDecodedAsByGoRedis(t *testing.T) {
	for _, cursor := range []string{"$1\r\n0\r\n", "$20\r\n18446744073709551615\r\n", "$2\r\n-1\r\n", "$1\r\nx\r\n", "$0\r\n\r\n", ":7\r\n", "_\r\n"} {
		for _, page := range []string{"*0\r\n", "*1\r\n$1\r\na\r\n", "~1\r\n$1\r\na\r\n", "*1\r\n:1\r\n", "*-1\r\n", "$1\r\na\r\n"} {
			raw := "*2\r\n" + cursor + page
			ours, theirs, memory := redis.NewScanCmd(t.Context(), nil, "x"), redis.NewScanCmd(t.Context(), nil, "x"), []byte(raw)
			require.Equal(t, decoder.GoRedis(theirs, memory), decoder.Reply(ours, memory, false), "%q", raw)
			clear(memory)
			wantPage, wantCursor := theirs.Val()
			gotPage, gotCursor := ours.Val()
			require.Equal(t, wantPage, gotPage, "%q", raw)
			require.Equal(t, wantCursor, gotCursor, "%q", raw)
		}
	}
}

func TestOnlyAnElementThatIsNearlyTheWholeReplyKeepsIt(t *testing.T) {
	large := strings.Repeat("v", 20_000)
	for name, c := range map[string]struct {
		elements []any
		keep     bool
		shared   []bool
	}{
		"a popped element":    {[]any{"queue", large}, true, []bool{false, true}},
		"a buffer in use":     {[]any{"queue", large}, false, []bool{false, false}},
		"two large elements":  {[]any{large, large}, true, []bool{false, false}},
		"a small one follows": {[]any{large, "last"}, true, []bool{false, false}},
	} {
		raw, err := resp.AppendRequest(nil, c.elements)
		require.NoError(t, err)
		cmd := redis.NewStringSliceCmd(context.Background())
		require.NoError(t, new(Decoder).Reply(cmd, raw, c.keep))
		clear(raw)
		var shared []bool
		for i, text := range cmd.Val() {
			shared = append(shared, text != c.elements[i])
		}
		require.Equal(t, c.shared, shared, name)
	}
}
