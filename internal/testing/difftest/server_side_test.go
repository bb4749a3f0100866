//go:build integration

package difftest

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// endMark is a command name that no node knows. The test sends this command after each step, and the node replies with
// an error, whatever the state of the connection. That error marks the end of the step's replies. Counting the replies
// would not work, because some commands have no reply, or several.
const endMark = "end-of-step"

// connectionClosed is a placeholder that the test appends to the replies when the node has closed the connection.
var connectionClosed = value{kind: resp.Error, text: "<closed>"}

// A serverSide is one node with two clients.
type serverSide struct {
	t            *testing.T
	addr, nodeID string
	clients      [2]*conn // an element is nil if the node has closed that connection
	ids          [2]int
}

func newServerSide(t *testing.T, addr string) *serverSide {
	s := &serverSide{t: t, addr: addr}
	t.Cleanup(func() { s.drop(0); s.drop(1) })
	s.connect(0)
	s.do(0, "CLIENT KILL TYPE normal") // CLIENT LIST must show only the clients of the test
	s.do(0, "CLUSTER BUMPEPOCH")       // both sides must have a nonzero epoch, or they would reply differently to SET-CONFIG-EPOCH
	s.nodeID = s.do(0, "CLUSTER MYID").text
	return s
}

func (s *serverSide) drop(client int) {
	if c := s.clients[client]; c != nil {
		c.Close()
	}
	s.clients[client] = nil
}

// connect gives the client a new connection.
func (s *serverSide) connect(client int) {
	if s.clients[client] != nil {
		s.do(client, "QUIT")
	}
	var err error
	s.clients[client], err = dial(s.addr)
	require.NoError(s.t, err)
	s.ids[client], err = strconv.Atoi(s.do(client, "CLIENT ID").text)
	require.NoError(s.t, err)
}

// connectBoth connects each client to both sides, unless the client is already connected. If `renew` is true, it also
// replaces the open connections.
//
// A client must have the same client ID on both sides. So the side with the lower ID reconnects until the IDs are
// equal.
func connectBoth(a, b *serverSide, renew bool) {
	for client := range a.clients {
		if renew || a.clients[client] == nil || b.clients[client] == nil {
			a.connect(client)
			b.connect(client)
		}
		for a.ids[client] != b.ids[client] {
			if a.ids[client] < b.ids[client] {
				a.connect(client)
			} else {
				b.connect(client)
			}
		}
	}
}

func (s *serverSide) do(client int, line string) value {
	return s.exchange(client, []byte(line+"\r\n"))[0]
}

// exchange sends requests in one write, and returns everything that the client receives.
func (s *serverSide) exchange(client int, requests []byte) (received []value) {
	c := s.clients[client]
	err := c.send(append(requests, endMark+"\r\n"...))
	for err == nil {
		var raw []byte
		if raw, err = c.receive(); err != nil {
			break
		}
		if bytes.Contains(raw, []byte(endMark)) {
			return received
		}
		if s.nodeID != "" {
			raw = bytes.ReplaceAll(raw, []byte(s.nodeID), bytes.Repeat([]byte("0"), len(s.nodeID)))
		}
		received = append(received, parse(raw))
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		s.t.Fatalf("%s: %q: %v after %v", s.addr, requests, err, received)
	}
	s.drop(client)
	return append(received, connectionClosed)
}

// run sends a step from one of the two clients, and returns the replies as text, with the step's mask applied. It
// appends any messages that the other client has received in the meantime.
func (s *serverSide) run(step serverStep) string {
	me, other := step.client, 1-step.client
	placeholders := map[string]string{
		"<me>": strconv.Itoa(s.ids[me]), "<other>": strconv.Itoa(s.ids[other]),
		"<addr>": s.clients[other].LocalAddr().String(), "<server>": s.addr, "<node>": s.nodeID,
	}
	var requests []byte
	for _, c := range step.commands {
		c.args = slices.Clone(c.args)
		for i, arg := range c.args {
			if text, ok := placeholders[arg]; ok {
				arg = text
			}
			c.args[i] = strings.ReplaceAll(arg, "<bar>", "|")
		}
		requests = appendCommand(requests, c)
	}
	// A writer that receives another client's invalidations gets them before its reply from Redis, and after it from an
	// embedded node. So they are listed apart. TestInvalidationsArriveAsInRedis compares the order of a client's own.
	var text, invalidations strings.Builder
	for _, reply := range s.exchange(me, requests) {
		if reply.kind == resp.Push && reply.elems[0].text == "invalidate" {
			invalidations.WriteString(reply.String() + "\n")
			continue
		}
		if step.mask != nil && reply.kind != resp.Error {
			reply = step.mask(reply)
		}
		text.WriteString(reply.String() + "\n")
	}
	text.WriteString(invalidations.String())
	for _, message := range s.exchange(other, nil) {
		text.WriteString("other client: " + message.String() + "\n")
	}
	return text.String()
}
