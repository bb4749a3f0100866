//go:build integration

package decode

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestNullReplyClearsTheFormerValue(t *testing.T) {
	cmd := redis.NewStringCmd(t.Context(), "get", "a")
	require.NoError(t, decoder.Reply(cmd, []byte("$1\r\nx\r\n"), false))
	require.ErrorIs(t, decoder.Reply(cmd, []byte("$-1\r\n"), false), redis.Nil)
	require.Empty(t, cmd.Val())
}

// A carriage return without a line feed is a part of the text, as in go-redis.
func TestCarriageReturnWithinALineIsText(t *testing.T) {
	for _, raw := range []string{"*2\r\n+a\rX$999\r\n:1\r\n", "*2\r\n+a\rX:5\r\n:1\r\n", "+a\rb\r\n", ":1\r2\r\n"} {
		ours, theirs := redis.NewSliceCmd(t.Context(), "mget"), redis.NewSliceCmd(t.Context(), "mget")
		got, want := decoder.Reply(ours, []byte(raw), false), decoder.GoRedis(theirs, []byte(raw))
		require.Equal(t, want, got, "%q", raw)
		require.Equal(t, theirs.Val(), ours.Val(), "%q", raw)
	}
}
