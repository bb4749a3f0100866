//go:build integration

package clustertest_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
)

// A rawConn is a RESP2 connection to one node. It returns replies undecoded.
type rawConn struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
}

// dial connects to a node. The connection is closed when the test ends.
func dial(t testing.TB, c *clustertest.Cluster, addr string) *rawConn {
	t.Helper()
	conn, err := c.Dial(t.Context(), addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &rawConn{t: t, conn: conn, in: bufio.NewReader(conn)}
}

// do sends a request and returns the reply. The words of the request are separated
// by spaces. In the reply, each line end is replaced by a space.
func (w *rawConn) do(request string) string {
	w.t.Helper()
	w.send(strings.Fields(request)...)
	return w.receive()
}

// expect sends a request and checks the reply.
func (w *rawConn) expect(want, request string) {
	w.t.Helper()
	require.Equal(w.t, want, w.do(request), request)
}

// expectOK sends requests and checks that each reply is OK.
func (w *rawConn) expectOK(requests ...string) {
	w.t.Helper()
	for _, request := range requests {
		w.expect("+OK", request)
	}
}

// send sends a request and does not read the reply.
func (w *rawConn) send(args ...string) {
	w.t.Helper()
	_, err := io.WriteString(w.conn, encodeRequest(args...))
	require.NoError(w.t, err)
}

// encodeRequest returns a request in RESP.
func encodeRequest(args ...string) string {
	var text strings.Builder
	text.WriteString("*" + strconv.Itoa(len(args)) + "\r\n")
	for _, arg := range args {
		text.WriteString("$" + strconv.Itoa(len(arg)) + "\r\n" + arg + "\r\n")
	}
	return text.String()
}

func (w *rawConn) receive() string {
	w.t.Helper()
	text, err := w.read()
	require.NoError(w.t, err)
	return text
}

func (w *rawConn) read() (string, error) {
	line, err := w.in.ReadString('\n')
	if err != nil {
		return line, err
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch {
	case line[0] == '$' && n >= 0:
		text := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(w.in, text)
		return line + " " + string(text[:n]), err
	case line[0] == '*':
		for range n {
			element, err := w.read()
			if err != nil {
				return line, err
			}
			line += " " + element
		}
	}
	return line, nil
}

// receivesWithin reports whether any data arrives within the duration d.
func (w *rawConn) receivesWithin(d time.Duration) bool {
	w.t.Helper()
	require.NoError(w.t, w.conn.SetReadDeadline(time.Now().Add(d)))
	defer func() { _ = w.conn.SetReadDeadline(time.Time{}) }()
	_, err := w.in.Peek(1)
	return err == nil
}

// expectClosed checks that the node has closed the connection without sending more data. It accepts a connection reset
// as well as EOF, because TCP sends a reset if the node closes with unread data.
func (w *rawConn) expectClosed() {
	w.t.Helper()
	_, err := w.in.ReadByte()
	if !errno.Is(err, syscall.ECONNRESET) {
		require.ErrorIs(w.t, err, io.EOF)
	}
}

// slotOf returns the first slot of master i in a three-master cluster.
func slotOf(i int) uint16 { return [...]uint16{0, 5461, 10923}[i] }

// keyOf returns a key in the slot that slotOf returns. Different names give different keys.
func keyOf(i int, name string) string { return "{" + hashtag.ForSlot(slotOf(i)) + "}" + name }

// within returns a context that ends after the duration d, or when the test ends.
func within(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// moved returns the MOVED reply for slotOf(i).
func moved(i int, to string) string { return "-MOVED " + strconv.Itoa(int(slotOf(i))) + " " + to }

// ask returns the ASK reply for slotOf(i).
func ask(i int, to string) string { return "-ASK " + strconv.Itoa(int(slotOf(i))) + " " + to }
