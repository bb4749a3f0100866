//go:build integration

package refnode

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A server serves all slots. It is either a node of this package or a real redis-server.
type server struct {
	network transport.Network
	addr    string
}

// startNode starts a node that serves all slots.
func startNode(t *testing.T, cfg Config) (server, *Node) {
	if cfg.Network == nil {
		cfg.Network = transport.NewMemory()
	}
	cfg.View = view.New(view.Node{ID: randomID(), IP: "127.0.0.1", Port: 7000, BusPort: 17000, Offset: 1})
	var slots []uint16
	for slot := range uint16(hashtag.Slots) {
		slots = append(slots, slot)
	}
	require.NoError(t, cfg.View.AddSlots(slots...))
	n, err := Start(context.Background(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return server{cfg.Network, n.Addr()}, n
}

// startRedis starts a redis-server. If its version is not the version that the node imitates,
// the test is skipped.
func startRedis(t *testing.T) server {
	c := realcluster.Start(t, realcluster.Config{Masters: 1, ConfigLines: []string{"enable-debug-command yes"}})
	s := server{transport.TCP(), c.Addrs()[0]}
	if info := s.dial(t).do("INFO", "server"); !strings.Contains(info, "redis_version:"+redisVersion+"\r\n") {
		t.Skipf("the redis-server here is another version: put one of %s on the PATH, as apt-get install redis-server on Debian 12 does", redisVersion)
	}
	return s
}

// A rawConn is a connection to a node. It returns replies undecoded.
type rawConn struct {
	t    *testing.T
	conn net.Conn
	in   resp.Scanner
}

func (s server) dial(t *testing.T) *rawConn {
	t.Helper()
	conn, err := s.network.Dial(context.Background(), s.addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Hour)))
	return &rawConn{t: t, conn: conn}
}

func (p *rawConn) send(args ...string) {
	p.t.Helper()
	list := make([]any, len(args))
	for i, arg := range args {
		list[i] = arg
	}
	request, err := resp.AppendRequest(nil, list)
	require.NoError(p.t, err)
	_, err = p.conn.Write(request)
	if !errors.Is(err, net.ErrClosed) && err != nil {
		p.t.Logf("%v: %v", args, err) // the server has closed the connection, and receive will report this
	}
}

// receive returns the next reply, or "" if the connection is closed.
func (p *rawConn) receive() string {
	p.t.Helper()
	var raw []byte
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(p.conn, b); err != nil {
			require.NotErrorIs(p.t, err, os.ErrDeadlineExceeded)
			return ""
		}
		raw = append(raw, b...)
		_, complete, err := p.in.Scan(b)
		require.NoError(p.t, err)
		if complete {
			return string(raw)
		}
	}
}

func (p *rawConn) do(args ...string) string {
	p.t.Helper()
	p.send(args...)
	return p.receive()
}

func (p *rawConn) closed() {
	p.t.Helper()
	_, err := io.ReadFull(p.conn, make([]byte, 1))
	require.Error(p.t, err)
	require.NotErrorIs(p.t, err, os.ErrDeadlineExceeded)
}

// ownID matches the client ID in the reply to HELLO. This ID is different in each run.
var ownID = regexp.MustCompile(`\r\nid\r\n:\d+`)

// replay sends the commands from a file in testdata/replies, and expects the replies recorded there. The recordings
// are from redis-server 7.0.15. Each line has this form:
//
//	connection: command -> reply
//
// A line without a command expects a message that the server sends on its own. If a line ends with "closed", the
// server must close the connection after the reply.
func (s server) replay(t *testing.T, file string) {
	text, err := os.ReadFile(filepath.Join("testdata", "replies", file))
	require.NoError(t, err)
	peers := map[string]*rawConn{}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		s.replayLine(t, peers, line)
	}
}

func (s server) replayLine(t *testing.T, peers map[string]*rawConn, line string) {
	request, reply, _ := strings.Cut(line, " -> ")
	name, command, _ := strings.Cut(request, ": ")
	quoted, err := strconv.QuotedPrefix(reply)
	require.NoError(t, err, line)
	want, err := strconv.Unquote(quoted)
	require.NoError(t, err, line)
	p := peers[name]
	if p == nil {
		p = s.dial(t)
		peers[name] = p
	}
	if command != "" {
		p.send(splitCommand(t, command)...)
	}
	if want != "" {
		require.Equal(t, want, ownID.ReplaceAllString(p.receive(), "\r\nid\r\n:1"), line)
	}
	if strings.HasSuffix(reply, " closed") {
		p.closed()
	}
}

// splitCommand splits a command at its spaces, but not at spaces between quotation marks.
func splitCommand(t *testing.T, command string) (args []string) {
	for command = strings.TrimSpace(command); command != ""; command = strings.TrimSpace(command) {
		if command[0] != '"' {
			arg, rest, _ := strings.Cut(command, " ")
			args, command = append(args, arg), rest
			continue
		}
		quoted, err := strconv.QuotedPrefix(command)
		require.NoError(t, err)
		arg, err := strconv.Unquote(quoted)
		require.NoError(t, err)
		args, command = append(args, arg), command[len(quoted):]
	}
	return args
}

// sharedTests are tests that run with the node and also with a real redis-server.
var sharedTests = []struct {
	name string
	test func(t *testing.T, s server)
}{
	{"replies/server", func(t *testing.T, s server) { s.replay(t, "server.txt") }},
	{"replies/connection", func(t *testing.T, s server) { s.replay(t, "connection.txt") }},
	{"replies/clients", func(t *testing.T, s server) { s.replay(t, "clients.txt") }},
	{"replies/config", func(t *testing.T, s server) { s.replay(t, "config.txt") }},
	{"replies/keys", func(t *testing.T, s server) { s.replay(t, "keys.txt") }},
	{"replies/pubsub", func(t *testing.T, s server) { s.replay(t, "pubsub.txt") }},
	{"replies/acl", func(t *testing.T, s server) { s.replay(t, "acl.txt") }},
	{"replies/selectors", func(t *testing.T, s server) { s.replay(t, "selectors.txt") }},
	{"replies/limits", func(t *testing.T, s server) { s.replay(t, "limits.txt") }},
	{"monitor", testMonitor},
	{"slowlog", testSlowlog},
	{"acl log", testACLLog},
	{"blocked group reader", testBlockedGroupReader},
	{"expired event", testExpiredEvent},
	{"client ids", testClientID},
	{"client info", testClientInfo},
	{"client list", testClientListShowsState},
	{"client kill", testClientKill},
	{"config get", testConfigGetSeveral},
	{"command stats", testCommandStats},
	{"tracking redirect", testTrackingRedirect},
	{"busy script", testBusyScript},
}

func TestNodeReplies(t *testing.T) {
	for _, c := range sharedTests {
		t.Run(c.name, func(t *testing.T) {
			s, _ := startNode(t, Config{})
			c.test(t, s)
		})
	}
	t.Run("replies/password", func(t *testing.T) {
		s, _ := startNode(t, Config{Password: "sekret"})
		s.replay(t, "password.txt")
	})
}

// This test runs the reply tests against a real redis-server, to prove that their expected replies are right.
func TestRedisReplies(t *testing.T) {
	s := startRedis(t)
	for _, c := range sharedTests {
		t.Run(c.name, func(t *testing.T) { c.test(t, s) })
	}
	t.Run("defaults", func(t *testing.T) { testConfigDefaults(t, s) })
	t.Run("info", func(t *testing.T) { testInfoFieldsExistInRedis(t, s) })
	t.Run("replies/password", func(t *testing.T) { // must be last: afterwards all connections need the password
		require.Equal(t, "+OK\r\n", s.dial(t).do("CONFIG", "SET", "requirepass", "sekret"))
		s.replay(t, "password.txt")
	})
}

// redisVersion is the version that a node imitates by default.
const redisVersion = "7.0.15"
