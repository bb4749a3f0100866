//go:build integration

package refnode

import (
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

func invalidated(key string) string { return ">2\r\n" + bulk("invalidate") + "*1\r\n" + bulk(key) }

func TestExpiryInvalidatesWithoutACommand(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		p, start := s.dial(t), time.Now()
		p.do("HELLO", "3")
		p.do("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP")
		p.do("SET", "late", "v", "EX", "60")
		p.do("SET", "early", "v", "EX", "1")
		require.Equal(t, invalidated("early"), p.receive())
		require.Equal(t, time.Second, time.Since(start))
		require.Equal(t, invalidated("late"), p.receive())
		require.Equal(t, time.Minute, time.Since(start))
	})
}

func TestTrackedKeysDoNotKeepAClosedClientInMemory(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		reader, other := s.dial(t), s.dial(t)
		reader.do("HELLO", "3")
		reader.do("CLIENT", "TRACKING", "ON")
		reader.do("GET", "k")
		id, err := strconv.ParseInt(strings.Trim(reader.do("CLIENT", "ID"), ":\r\n"), 10, 64)
		require.NoError(t, err)
		closed := weak.Make(n.sessions.find(id))
		require.NotNil(t, closed.Value())
		reader.do("QUIT")
		time.Sleep(time.Minute)
		require.Contains(t, other.do("INFO", "stats"), "tracking_total_items:1\r\n", "Redis keeps the ID too")
		for i := 0; closed.Value() != nil; i++ {
			require.Less(t, i, 20, "the session is still in memory")
			runtime.GC()
		}
		other.do("SET", "k", "v")
		require.Contains(t, other.do("INFO", "stats"), "tracking_total_items:0\r\n")
	})
}

func TestReplicaInvalidatesAfterWriteOfItsMaster(t *testing.T) {
	withPair(t, func(t *testing.T, _, _ *Node, _ *transport.Gate, master, replica *rawConn) {
		replica.do("HELLO", "3")
		replica.do("CLIENT", "TRACKING", "ON")
		replica.do("GET", "k")
		master.do("SET", "k", "v")
		require.Equal(t, invalidated("k"), replica.receive())
	})
}

func testTrackingRedirect(t *testing.T, s server) {
	reader, listener, writer := s.dial(t), s.dial(t), s.dial(t)
	defer writer.do("DEL", "tracked")
	id := strings.Trim(listener.do("CLIENT", "ID"), ":\r\n")
	listener.do("SUBSCRIBE", "__redis__:invalidate")
	reader.do("HELLO", "3")
	require.Equal(t, "+OK\r\n", reader.do("CLIENT", "TRACKING", "ON", "REDIRECT", id))
	require.Regexp(t, " flags=t .* redir="+id+" ", reader.do("CLIENT", "INFO"))
	reader.do("GET", "tracked")
	writer.do("SET", "tracked", "1")
	require.Equal(t, "*3\r\n"+bulk("message")+bulk("__redis__:invalidate")+"*1\r\n"+bulk("tracked"), listener.receive())

	reader.do("GET", "tracked")
	require.Equal(t, ":1\r\n", writer.do("CLIENT", "KILL", "ID", id))
	writer.do("SET", "tracked", "2")
	require.Equal(t, ">2\r\n"+bulk("tracking-redir-broken")+":"+id+"\r\n", reader.receive())
	require.Contains(t, reader.do("CLIENT", "TRACKINGINFO"), "broken_redirect")
}
