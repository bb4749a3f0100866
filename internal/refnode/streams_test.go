//go:build integration

package refnode

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Two clients are blocked in XREADGROUP for the same group. A new entry goes only to the client that blocked first.
// The second client waits for the next entry. Meanwhile the node keeps serving other clients.
func TestNewEntryGoesToOneReaderOfAGroup(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		writer := s.dial(t)
		require.Equal(t, "+OK\r\n", writer.do("XGROUP", "CREATE", "k", "g", "$", "MKSTREAM"))
		read := func(consumer string) []string {
			return []string{"XREADGROUP", "GROUP", "g", consumer, "BLOCK", "0", "STREAMS", "k", ">"}
		}
		peers := sendBlocking(t, s, read("a"), read("b"))
		require.Equal(t, bulk("1-1"), writer.do("XADD", "k", "1-1", "f", "first"))
		require.Contains(t, peers[0].receive(), "first")
		require.Equal(t, bulk("2-1"), writer.do("XADD", "k", "2-1", "f", "second"))
		require.Contains(t, peers[1].receive(), "second")
	})
}

func TestReaderBlocksOnMissingStream(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		writer := s.dial(t)
		require.Equal(t, "+OK\r\n", writer.do("XGROUP", "CREATE", "k", "g", "$", "MKSTREAM"))
		p := sendBlocking(t, s, []string{"XREAD", "BLOCK", "0", "STREAMS", "k", "$"})[0]
		writer.do("XADD", "k", "1-1", "f", "v")
		require.Contains(t, p.receive(), "1-1")
	})
}

// The test covers three unusual ways to read a stream:
//   - The option BLOCK appears twice.
//   - The consumer group is named "streams".
//   - A script calls the command.
func TestBlockedReaderDoesNotBlockOthers(t *testing.T) {
	for _, read := range [][]string{
		{"XREAD", "BLOCK", "0", "BLOCK", "60000", "STREAMS", "k", "0"},
		{"XREADGROUP", "GROUP", "streams", "c", "BLOCK", "60000", "STREAMS", "k", ">"},
		{"EVAL", "return redis.call('xread', 'block', '60000', 'streams', KEYS[1], '$')", "1", "k"},
		{"EVAL", "return redis.call('xreadgroup', 'group', 'streams', 'c', 'block', '60000', 'streams', KEYS[1], '>')", "1", "k"},
	} {
		inBubble(t, func(t *testing.T, s server, _ *Node) {
			other := s.dial(t)
			other.do("XGROUP", "CREATE", "k", "streams", "$", "MKSTREAM")
			start := time.Now()
			s.dial(t).send(read...)
			require.Equal(t, "+PONG\r\n", other.do("PING"))
			require.Equal(t, time.Duration(0), time.Since(start), read)
		})
	}
}

func TestGroupMayBeNamedLikeAnOption(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		p := s.dial(t)
		require.Equal(t, "+OK\r\n", p.do("XGROUP", "CREATE", "k", "block", "$", "MKSTREAM"))
		require.Equal(t, "*-1\r\n", p.do("XREADGROUP", "GROUP", "block", "c", "STREAMS", "k", ">"))
	})
}

// Unicode case folding treats the Kelvin sign (U+212A) as the letter k. Redis does not, so an option that contains
// this sign is a syntax error.
func TestOptionsAreASCII(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		require.Equal(t, "-ERR syntax error\r\n", s.dial(t).line("XREAD bloc\u212a 10 STREAMS k $"))
	})
}
