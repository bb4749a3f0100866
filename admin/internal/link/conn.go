package link

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A Cmd is a command with its arguments.
type Cmd []any

// name returns the name of the command. It leaves out the arguments, because they may contain secrets.
func (c Cmd) name() string {
	if c[0] == "CLUSTER" {
		return fmt.Sprint(c[0], " ", c[1])
	}
	return fmt.Sprint(c[0])
}

// A Conn is one connection. Only Close is safe for concurrent use.
type Conn struct {
	In      *bufio.Reader
	Timeout time.Duration // how long the node may be silent

	socket    net.Conn
	idleSince time.Time
	request   []byte // buffer that is reused to encode requests
}

// maxKeptRequest limits the memory that a connection keeps between requests, in bytes.
const maxKeptRequest = 64 << 10

func newConn(socket net.Conn, timeout time.Duration) *Conn {
	c := &Conn{socket: socket, Timeout: timeout}
	c.In = bufio.NewReaderSize(timedReader{c}, 32<<10)
	return c
}

type timedReader struct{ *Conn }

func (r timedReader) Read(p []byte) (int, error) {
	_ = r.socket.SetReadDeadline(time.Now().Add(r.Timeout))
	return r.socket.Read(p)
}

// Close closes the connection.
func (c *Conn) Close() { _ = c.socket.Close() }

// Send writes commands without reading their replies.
func (c *Conn) Send(cmds ...Cmd) (err error) {
	request := c.request[:0]
	for _, cmd := range cmds {
		if request, err = resp.AppendRequest(request, cmd); err != nil {
			return err
		}
	}
	if cap(request) <= maxKeptRequest {
		c.request = request
	}
	_ = c.socket.SetWriteDeadline(time.Now().Add(c.Timeout))
	_, err = c.socket.Write(request)
	return err
}

// Exchange sends commands and returns their replies. After an error the caller must close the connection.
func (c *Conn) Exchange(ctx context.Context, cmds ...Cmd) ([]Reply, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, c.Close)
	replies, err := c.exchange(cmds)
	if !stop() {
		return nil, ctx.Err()
	}
	return replies, err
}

// pipelineSize is the number of commands in one write. A longer pipeline is sent in several writes, so that the node
// can serve other clients in between.
const pipelineSize = 256

func (c *Conn) exchange(cmds []Cmd) ([]Reply, error) {
	replies := make([]Reply, 0, len(cmds))
	for part := range slices.Chunk(cmds, pipelineSize) {
		if err := c.Send(part...); err != nil {
			return nil, err
		}
		for range part {
			reply, err := (&replyReader{in: c.In}).read(0)
			if err != nil && len(replies) == 1 && Refused(replies[0].Err, maxClients, protectedMode) {
				return nil, replies[0].Err // it says why the connection has ended
			}
			if err != nil {
				return nil, err
			}
			replies = append(replies, reply)
		}
	}
	return replies, nil
}

// Do sends one command. If the node replies with an error, Do returns it as a Go error.
func (c *Conn) Do(ctx context.Context, args ...any) (Reply, error) {
	replies, err := c.Exchange(ctx, args)
	if err != nil {
		return Reply{}, err
	}
	return replies[0], replies[0].Err
}
