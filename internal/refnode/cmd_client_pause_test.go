//go:build integration

package refnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// receiveLater receives the next reply in the background and measures the time until it
// arrives.
func (p *rawConn) receiveLater() <-chan timedReply {
	start, arrived := time.Now(), make(chan timedReply, 1)
	go func() { arrived <- timedReply{p.receive(), time.Since(start)} }()
	return arrived
}

type timedReply struct {
	reply string
	after time.Duration
}

// inBubble runs a test with one node in virtual time.
func inBubble(t *testing.T, test func(t *testing.T, s server, n *Node)) {
	synctest.Test(t, func(t *testing.T) {
		s, n := startNode(t, Config{})
		test(t, s, n)
	})
}

func TestClientPauseDelaysAllCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		a, b := s.dial(t), s.dial(t)
		require.Equal(t, "+OK\r\n", a.do("CLIENT", "PAUSE", "1500"))
		a.send("CLIENT", "UNPAUSE")
		b.send("PING")
		held := b.receiveLater()
		require.Equal(t, timedReply{"+OK\r\n", 1500 * time.Millisecond}, <-a.receiveLater(), "not even UNPAUSE gets through")
		require.Equal(t, timedReply{"+PONG\r\n", 1500 * time.Millisecond}, <-held)
		require.Equal(t, "+PONG\r\n", b.do("PING"), "and it is over")
	})
}

func TestClientPauseWriteDelaysOnlyWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		a, queued := s.dial(t), s.dial(t)
		require.Equal(t, "+OK\r\n", queued.do("MULTI"))
		require.Equal(t, "+QUEUED\r\n", queued.do("SET", "k", "v"))
		require.Equal(t, "+OK\r\n", a.do("CLIENT", "PAUSE", "60000", "WRITE"))

		start := time.Now()
		require.Equal(t, "$-1\r\n", a.do("GET", "k"))
		require.Equal(t, "+OK\r\n", a.do("MULTI"))
		require.Equal(t, "+QUEUED\r\n", a.do("GET", "k"))
		require.Equal(t, "*1\r\n$-1\r\n", a.do("EXEC"), "a transaction that only reads")
		require.Zero(t, time.Since(start))

		queued.send("EXEC")
		held := []<-chan timedReply{queued.receiveLater()}
		for _, command := range [][]string{{"SET", "x", "1"}, {"EVAL", "return 1", "0"}, {"PFCOUNT", "x1"}, {"FLUSHALL"}} {
			p := s.dial(t)
			p.send(command...)
			held = append(held, p.receiveLater())
		}
		time.Sleep(time.Second)
		require.Equal(t, "$-1\r\n", a.do("GET", "k"), "nobody has written")
		require.Equal(t, "+OK\r\n", a.do("CLIENT", "UNPAUSE"))
		for _, arrived := range held {
			got := <-arrived
			require.NotContains(t, got.reply, "-", "it ran")
			require.Equal(t, time.Second, got.after)
		}
	})
}

func TestSecondPauseNeverShortensTheFirst(t *testing.T) {
	for _, test := range []struct {
		name          string
		first, second []string
		held          string
		want          time.Duration
	}{
		{"longer", []string{"1000", "WRITE"}, []string{"3000", "WRITE"}, "SET", 3 * time.Second},
		{"shorter", []string{"3000", "WRITE"}, []string{"1000", "WRITE"}, "SET", 3 * time.Second},
		{"stricter", []string{"2000", "WRITE"}, []string{"1000", "ALL"}, "GET", 2 * time.Second},
		{"nothing", []string{"2000", "WRITE"}, []string{"0", "WRITE"}, "SET", 2 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s server, _ *Node) {
				a := s.dial(t)
				require.Equal(t, "+OK\r\n", a.do(append([]string{"CLIENT", "PAUSE"}, test.first...)...))
				require.Equal(t, "+OK\r\n", a.do(append([]string{"CLIENT", "PAUSE"}, test.second...)...))
				args := []string{test.held, "k", "v"}
				if test.held == "GET" {
					args = args[:2]
				}
				a.send(args...)
				require.Equal(t, test.want, (<-a.receiveLater()).after)
			})
		})
	}
}

func TestCloseEndsClientPause(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		a := s.dial(t)
		require.Equal(t, "+OK\r\n", a.do("CLIENT", "PAUSE", "9223372036854775807"))
		a.send("PING")
		synctest.Wait()
		start := time.Now()
		require.NoError(t, n.Close())
		require.Zero(t, time.Since(start))
		a.closed()
	})
}

// CLIENT REPLY SKIP must suppress the reply to SET, even though CLIENT PAUSE delays the SET.
func TestReplySkipAppliesToPausedCommand(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		a := s.dial(t)
		require.Equal(t, "+OK\r\n", a.do("CLIENT", "PAUSE", "1000", "WRITE"))
		a.send("CLIENT", "REPLY", "SKIP")
		a.send("SET", "k", "v")
		require.Equal(t, "$1\r\nv\r\n", a.do("GET", "k"))
	})
}

func TestReplySkipAppliesToBlockedCommand(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		a := s.dial(t)
		a.send("CLIENT", "REPLY", "SKIP")
		a.send("BLPOP", "k", "1")
		require.Equal(t, "+PONG\r\n", a.do("PING"))
	})
}

func TestDebugSleepBlocksTheWholeNode(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		a, b := s.dial(t), s.dial(t)
		a.send("DEBUG", "SLEEP", "2.5")
		synctest.Wait()
		b.send("PING")
		held := b.receiveLater()
		require.Equal(t, timedReply{"+OK\r\n", 2500 * time.Millisecond}, <-a.receiveLater())
		require.Equal(t, timedReply{"+PONG\r\n", 2500 * time.Millisecond}, <-held)
	})
}

func TestCloseEndsDebugSleep(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		a := s.dial(t)
		a.send("DEBUG", "SLEEP", "1e300")
		synctest.Wait()
		start := time.Now()
		require.NoError(t, n.Close())
		require.Zero(t, time.Since(start))
	})
}
