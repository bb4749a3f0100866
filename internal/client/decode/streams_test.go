//go:build integration

package decode

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestStreamsAreDecodedAsByGoRedis(t *testing.T) {
	const a, id, pair = "$1\r\na\r\n", "$3\r\n1-1\r\n", "*2\r\n"
	const usual = pair + id + pair + a + a
	entries := []string{
		"*4\r\n" + id + pair + a + a + ":5\r\n:2\r\n", // with CLAIM
		pair + ":1\r\n" + pair + a + a, "*1\r\n" + id, a,
	}
	for _, fields := range []string{
		"*0\r\n", "*-1\r\n", "_\r\n", "*1\r\n" + a, "%1\r\n" + a + a, "*4\r\n" + a + a + a + id, "*4\r\n" + a + id + id + a,
		pair + a + "$0\r\n\r\n", pair + a + ":1\r\n", pair + a + "$-1\r\n", pair + "+b\r\n" + a, pair + a + "-ERR no\r\n",
	} {
		entries = append(entries, pair+id+fields)
	}
	streams := []string{a + "*0\r\n", a + "*-1\r\n", a + a, "+a\r\n*0\r\n"}
	for _, entry := range entries {
		streams = append(streams, a+"*1\r\n"+entry, a+pair+usual+entry, a+pair+entry+usual)
	}
	replies := []string{"*0\r\n", "%0\r\n", "*-1\r\n", "_\r\n", "-ERR no\r\n", "*1\r\n" + a}
	for _, stream := range streams {
		const other = id + "*1\r\n" + usual
		replies = append(replies, "%1\r\n"+stream, "%2\r\n"+stream+other, "*1\r\n"+pair+stream, "*2\r\n"+pair+other+pair+stream)
	}
	for _, raw := range replies {
		ours, theirs, memory := redis.NewXStreamSliceCmd(t.Context(), "x"), redis.NewXStreamSliceCmd(t.Context(), "x"), []byte(raw)
		require.Equal(t, decoder.GoRedis(theirs, memory), decoder.Reply(ours, memory, false), "%q", raw)
		clear(memory)
		require.Equal(t, theirs.Val(), ours.Val(), "%q", raw)
	}
	for _, header := range []string{"%1\r\n", "*1\r\n" + pair} {
		_, ok := decodeStreams([]byte(header + a + "*1\r\n" + usual))
		require.True(t, ok, "the usual reply must not need go-redis")
	}
}
