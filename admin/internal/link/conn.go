package link

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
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
	_ = r.socket.SetDeadline(time.Now().Add(r.Timeout)) // a write may wait for as long as replies arrive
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

// pipelineSize is the number of commands in one write, so that a node begins with a long pipeline while the rest is being
// encoded. The node serves other clients after each read of a few dozen KiB, however long the pipeline is.
const pipelineSize = 256

func (c *Conn) exchange(cmds []Cmd) ([]Reply, error) {
	if len(cmds) <= pipelineSize {
		if err := c.Send(cmds...); err != nil {
			return nil, err
		}
		return c.receive(len(cmds))
	}
	// Read while writing. Otherwise the replies would pile up in the node, where they count toward maxmemory.
	var first sync.Once
	var failure error
	fail := func(err error) { first.Do(func() { failure = err; c.Close() }) } // Close ends the other direction
	var sending sync.WaitGroup
	sending.Go(func() {
		for part := range slices.Chunk(cmds, pipelineSize) {
			if err := c.Send(part...); err != nil {
				fail(err)
				return
			}
		}
	})
	replies, err := c.receive(len(cmds))
	if err != nil {
		fail(err)
	}
	sending.Wait()
	if failure != nil {
		return nil, failure
	}
	return replies, nil
}

func (c *Conn) receive(n int) ([]Reply, error) {
	replies := make([]Reply, 0, n)
	for range n {
		reply, err := (&replyReader{in: c.In}).read(0)
		if err != nil && len(replies) == 1 && Refused(replies[0].Err, maxClients, protectedMode) {
			return nil, replies[0].Err // it says why the connection has ended
		}
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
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
