//go:build integration

package conformance

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// rawConn is a RESP2 connection to a single node. It does not use a client
// library, because a library would follow redirects, decode replies or repeat
// commands.
type rawConn struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// dialer is implemented by clusters that use a transport other than TCP.
type dialer interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// dial opens a connection to a node. The connection is closed at the end of the
// test.
func dial(t *testing.T, c Cluster, addr string) *rawConn {
	t.Helper()
	ctx := testContext(t)
	conn, err := dialNode(ctx, c, addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	deadline, _ := ctx.Deadline()
	require.NoError(t, conn.SetDeadline(deadline))
	return &rawConn{t: t, conn: conn, in: bufio.NewReader(conn)}
}

func dialNode(ctx context.Context, c Cluster, addr string) (net.Conn, error) {
	if d, ok := c.(dialer); ok {
		return d.Dial(ctx, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// do sends a request and returns the reply.
func (w *rawConn) do(args ...string) reply {
	w.t.Helper()
	w.send(args...)
	r := w.receive()
	r.to = strings.Join(args, " ")
	return r
}

// asking sends ASKING followed by a request, and returns the reply to the request.
func (w *rawConn) asking(args ...string) reply {
	w.t.Helper()
	w.ok("ASKING")
	return w.do(args...)
}

// ok sends each request and checks that the reply is OK. Spaces separate the arguments, as in "SET k v".
func (w *rawConn) ok(requests ...string) {
	w.t.Helper()
	for _, request := range requests {
		w.do(strings.Split(request, " ")...).mustEqual("+OK")
	}
}

// queue sends each request and checks that the reply is QUEUED. Spaces separate the arguments, as in "SET k v".
func (w *rawConn) queue(requests ...string) {
	w.t.Helper()
	for _, request := range requests {
		w.do(strings.Split(request, " ")...).mustEqual("+QUEUED")
	}
}

// send sends a request. Call w.receive to get the reply.
func (w *rawConn) send(args ...string) {
	w.t.Helper()
	_, err := io.WriteString(w.conn, array(bulks(args...)...)+"\r\n")
	require.NoError(w.t, err)
}

// receive returns the next reply.
func (w *rawConn) receive() reply {
	w.t.Helper()
	text, err := w.read()
	require.NoError(w.t, err)
	return reply{t: w.t, text: text}
}

// expectClosed checks that the node has closed the connection without another reply.
func (w *rawConn) expectClosed() {
	w.t.Helper()
	_, err := w.in.ReadByte()
	require.Equal(w.t, io.EOF, err)
}

// read returns the bytes of the next reply, without the final CRLF.
func (w *rawConn) read() (string, error) {
	line, err := w.in.ReadString('\n')
	if err != nil {
		return line, err
	}
	text, ok := strings.CutSuffix(line, "\r\n")
	if !ok || text == "" {
		return line, fmt.Errorf("not a line of a reply: %q", line)
	}
	switch text[0] {
	case '$':
		return w.readText(text)
	case '*':
		return w.readElements(text)
	}
	return text, nil
}

func (w *rawConn) readText(header string) (string, error) {
	n, err := strconv.Atoi(header[1:])
	if err != nil || n < 0 {
		return header, err
	}
	text := make([]byte, n+len("\r\n"))
	if _, err := io.ReadFull(w.in, text); err != nil {
		return header, err
	}
	body, ok := strings.CutSuffix(string(text), "\r\n")
	if !ok {
		return header, fmt.Errorf("%s is not the length of %q", header, text)
	}
	return header + "\r\n" + body, nil
}

func (w *rawConn) readElements(header string) (string, error) {
	n, err := strconv.Atoi(header[1:])
	if err != nil {
		return header, err
	}
	all := header
	for range n {
		element, err := w.read()
		if err != nil {
			return all, err
		}
		all += "\r\n" + element
	}
	return all, nil
}

// reply is an encoded reply from a node, without the final CRLF.
type reply struct {
	t    *testing.T
	to   string // the request, shown in error messages
	text string
}

// mustEqual checks that the reply is equal to the parameter `want`.
func (r reply) mustEqual(want string) {
	r.t.Helper()
	require.Equal(r.t, want, r.text, r.to)
}

// hasPrefix checks only the beginning of the reply, because the rest may differ between nodes.
func (r reply) hasPrefix(want string) {
	r.t.Helper()
	require.True(r.t, strings.HasPrefix(r.text, want), "%s: %q does not begin with %q", r.to, r.text, want)
}

// integer returns the number in an integer reply.
func (r reply) integer() int {
	r.t.Helper()
	n, err := strconv.Atoi(strings.TrimPrefix(r.text, ":"))
	require.NoError(r.t, err, r.to)
	return n
}

// value returns the text in a bulk reply.
func (r reply) value() string {
	r.t.Helper()
	header, text, ok := strings.Cut(r.text, "\r\n")
	require.True(r.t, ok && header == "$"+strconv.Itoa(len(text)), "%s: %q is not a text", r.to, r.text)
	return text
}

// bulk encodes text as a bulk string, without the final CRLF.
func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s", len(text), text) }

func bulks(texts ...string) []string {
	all := make([]string, len(texts))
	for i, text := range texts {
		all[i] = bulk(text)
	}
	return all
}

// array returns an encoded array. The elements must already be encoded.
func array(elements ...string) string {
	return strings.Join(append([]string{"*" + strconv.Itoa(len(elements))}, elements...), "\r\n")
}
