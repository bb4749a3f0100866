package command

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A server is a connection to a redis-server.
type server struct {
	t    *testing.T
	conn net.Conn
	read []byte // data that was received but not yet returned as a reply
}

// startServer starts a redis-server without cluster mode and connects to it.
func startServer(t *testing.T) *server {
	return dial(t, realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0])
}

func dial(t *testing.T, addr string) *server {
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return &server{t: t, conn: conn}
}

// do sends a request and returns the undecoded reply.
func (s *server) do(args ...string) string {
	s.t.Helper()
	return s.doAll([][][]byte{request(args...)})[0]
}

// doAll sends all requests in one pipeline and returns the undecoded replies.
func (s *server) doAll(requests [][][]byte) []string {
	s.t.Helper()
	s.send(requests...)
	replies := make([]string, len(requests))
	for i := range replies {
		replies[i] = s.reply()
	}
	return replies
}

func (s *server) send(requests ...[][]byte) {
	s.t.Helper()
	var raw []byte
	for _, args := range requests {
		raw = resp.AppendArray(raw, len(args))
		for _, arg := range args {
			raw = resp.AppendBulk(raw, arg)
		}
	}
	_, err := s.conn.Write(raw)
	require.NoError(s.t, err)
}

func (s *server) reply() string {
	s.t.Helper()
	var scanner resp.Scanner
	for scanned := 0; ; {
		n, complete, err := scanner.Scan(s.read[scanned:])
		require.NoError(s.t, err)
		if scanned += n; complete {
			reply := string(s.read[:scanned])
			s.read = s.read[scanned:]
			return reply
		}
		s.fill()
	}
}

func (s *server) fill() {
	s.t.Helper()
	s.read = slices.Grow(s.read, 64<<10)
	n, err := s.conn.Read(s.read[len(s.read):cap(s.read)])
	require.NoError(s.t, err)
	s.read = s.read[:len(s.read)+n]
}

func request(args ...string) [][]byte {
	list := make([][]byte, len(args))
	for i, arg := range args {
		list[i] = []byte(arg)
	}
	return list
}

// line splits text into arguments. An argument may be in single quotes, which are removed. This allows empty arguments.
func line(text string) [][]byte {
	args := strings.Fields(text)
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
	}
	return request(args...)
}

// all returns all commands and subcommands.
func all() []*Spec {
	var list []*Spec
	for i := range Default().specs {
		list = append(list, &Default().specs[i])
		for j := range Default().specs[i].Subcommands {
			list = append(list, &Default().specs[i].Subcommands[j])
		}
	}
	return list
}
