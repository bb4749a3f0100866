package command

import (
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test checks the flag MayReplicate against a real server. During CLIENT PAUSE WRITE, the server must delay a
// non-write command if and only if the command has this flag.
//
// The commands are only queued in a transaction, so none of them is executed.
func TestMayReplicateMatchesServer(t *testing.T) {
	s := startServer(t)
	addr := s.conn.RemoteAddr().String()
	require.Equal(t, "+OK\r\n", s.do("CLIENT", "PAUSE", "1000000", "WRITE"))

	others := [][][]byte{request("MULTI")}
	var held []*server
	for _, spec := range all() {
		switch {
		case len(spec.Subcommands) > 0 || spec.Flags.Has(Write) || isNeverQueued(spec):
		case spec.Flags.Has(MayReplicate):
			c := dial(t, addr)
			c.send(request("MULTI"), shortestRequest(spec))
			require.Equal(t, "+OK\r\n", c.reply())
			held = append(held, c)
		default:
			others = append(others, shortestRequest(spec))
		}
	}
	require.Len(t, held, len(mayReplicate))
	require.Greater(t, len(others), 150)
	dial(t, addr).doAll(others)

	blocked := regexp.MustCompile(` flags=\w*b\w* `)
	for len(blocked.FindAllString(s.do("CLIENT", "LIST"), -1)) < len(held) {
	}
	require.Equal(t, "+OK\r\n", s.do("CLIENT", "UNPAUSE"))
	for _, c := range held {
		require.Equal(t, "+QUEUED\r\n", c.reply())
	}
}

// isNeverQueued reports whether the command s runs at once inside a transaction, instead of being queued.
func isNeverQueued(s *Spec) bool {
	return slices.Contains([]string{"exec", "discard", "multi", "watch", "quit", "reset"}, s.Name)
}

// Table.lookup copies a command name into a buffer of maxName bytes. A command with a longer name would never be
// found.
func TestMaxNameFitsEveryCommand(t *testing.T) {
	longest := ""
	for _, s := range all() {
		if len(s.Name) > len(longest) {
			longest = s.Name
		}
	}
	require.Equal(t, "cluster|count-failure-reports", longest)
	require.LessOrEqual(t, len(longest), maxName)
}

func BenchmarkIndex(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		newTable(Default().version, slices.Clone(table))
	}
}
