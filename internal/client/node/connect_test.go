package node

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestFailedDialIsConnectError(t *testing.T) {
	for name, get := range map[string]func(context.Context, *Pool) (*Conn, error){
		"shared":   func(ctx context.Context, p *Pool) (*Conn, error) { return getShared(ctx, p) },
		"borrowed": getBorrowed,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, p := newFakeNode(t, PoolOptions{MaxBorrowed: 1})
				n.setDial(refuseDial)
				for i := range 5 {
					_, err := get(t.Context(), p)
					var failed *ConnectError
					require.ErrorAs(t, err, &failed)
					require.False(t, failed.Dialed)
					require.ErrorIs(t, err, syscall.ECONNREFUSED)
					require.Equal(t, Counts{Dials: uint64(i + 1), Failures: uint64(i + 1)}, p.Counts())
				}
				n.setDial(nil)
				c, err := get(t.Context(), p)
				require.NoError(t, err, "the node is back")
				require.NoError(t, do(t.Context(), c, exchange("a")))
			})
		})
	}
}

// No error contains the password, whatever the node replies.
func TestFailedHandshakeIsConnectErrorWithoutSecrets(t *testing.T) {
	secret := Handshake{Protocol: resp.RESP3, Credentials: fixedCredentials("me", "secret"), ClientName: "name"}
	vault := errors.New("the vault is shut")
	for name, tc := range map[string]struct {
		h     Handshake
		serve func(*conntest.Peer)
		is    error
		as    any
	}{
		"refused": {secret, func(c *conntest.Peer) { c.ReadRequest(); c.Reply("-WRONGPASS invalid username-password pair\r\n") }, nil, new(*HandshakeError)},
		"quoted": {secret, func(c *conntest.Peer) {
			c.ReadRequest()
			c.Reply("-ERR unknown command 'HELLO', with args beginning with: '3' 'AUTH' 'me' 'secret'\r\n")
			c.ReadRequest()
			c.Reply("-ERR wrong, with args beginning with: 'secret'\r\n")
		}, nil, new(*HandshakeError)},
		"hung up":        {secret, func(c *conntest.Peer) { c.ReadRequest() }, io.EOF, nil},
		"garbage":        {secret, func(c *conntest.Peer) { c.ReadRequest(); c.Reply("HTTP/1.1 400 Bad Request\r\n") }, conn.ErrProtocol, nil},
		"silent":         {secret, func(c *conntest.Peer) { _, _ = io.Copy(io.Discard, c) }, conn.ErrSilent, nil},
		"no credentials": {Handshake{Credentials: func(context.Context) (string, string, error) { return "me", "secret", vault }}, func(c *conntest.Peer) { c.ReadRequest() }, vault, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node, p := newFakeNode(t, PoolOptions{Handshake: tc.h, ReadTimeout: 3 * time.Second})
				node.setServe(tc.serve)
				for _, get := range []func() (*Conn, error){
					func() (*Conn, error) { return getShared(t.Context(), p) },
					func() (*Conn, error) { return getBorrowed(t.Context(), p) },
				} {
					c, err := get()
					require.Nil(t, c)
					var failed *ConnectError
					require.ErrorAs(t, err, &failed)
					require.True(t, failed.Dialed)
					require.NotContains(t, err.Error(), "secret")
					require.True(t, strings.HasPrefix(err.Error(), "connecting: "), "%v", err)
					if tc.is != nil {
						require.ErrorIs(t, err, tc.is)
					}
					if tc.as != nil {
						require.ErrorAs(t, err, tc.as)
					}
				}
				n := p.Counts()
				require.Zero(t, n.Open)
				require.GreaterOrEqual(t, n.Failures, uint64(2))
			})
		})
	}
}

// If a dialer ignores its context, neither the callers nor Close may wait for it. If the dialer returns a connection
// later, the pool must close that connection.
func TestDialerThatIgnoresContextDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		var closed atomic.Int32
		n.setServe(func(c *conntest.Peer) {
			_, _ = io.Copy(io.Discard, c)
			closed.Add(1)
		})
		n.setDial(func(context.Context) (net.Conn, error) {
			time.Sleep(time.Hour)
			return n.accept(), nil
		})
		start := time.Now()
		for i, get := range []func(context.Context) (*Conn, error){
			func(ctx context.Context) (*Conn, error) { return getShared(ctx, p) },
			func(ctx context.Context) (*Conn, error) { return getBorrowed(ctx, p) },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := get(ctx)
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, time.Duration(i+1)*time.Second, time.Since(start))
		}
		waits := make(chan error, 2)
		go func() { _, err := getShared(t.Context(), p); waits <- err }()
		go func() { _, err := getBorrowed(t.Context(), p); waits <- err }()
		synctest.Wait()
		start = time.Now()
		p.Close()
		require.ErrorIs(t, <-waits, conn.ErrClosed)
		require.ErrorIs(t, <-waits, conn.ErrClosed)
		require.Zero(t, time.Since(start))

		time.Sleep(2 * time.Hour)
		synctest.Wait()
		require.EqualValues(t, n.dials.Load(), closed.Load())
	})
}

// A laggingContext is a context of await.FairTimeout in a process that loses time.
type laggingContext struct {
	context.Context
	deadline atomic.Pointer[time.Time]
}

func (c *laggingContext) Deadline() (time.Time, bool) { return *c.deadline.Load(), true }

func TestDialTimeoutIsNoEvidenceIfThisProcessHasLostTheTime(t *testing.T) {
	for lost, blamed := range map[time.Duration]bool{0: true, 100 * time.Millisecond: true, 900 * time.Millisecond: false} {
		synctest.Test(t, func(t *testing.T) {
			_, p := newFakeNode(t, PoolOptions{})
			ctx, start := &laggingContext{Context: t.Context()}, time.Now()
			ctx.deadline.Store(new(start.Add(time.Second)))
			_, err := dial(ctx, func(attempt context.Context) (net.Conn, error) {
				ctx.deadline.Store(new(start.Add(time.Second + lost)))
				<-attempt.Done()
				return nil, attempt.Err()
			})
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, blamed, p.monitor.outcome(err) != ErrInconclusive, lost)
		})
	}
}

func TestErrorThatArrivesBeforeTheHandshakeIsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const full = "ERR max number of clients reached"
		nc, peer := conntest.Pipe()
		peer.Reply("-" + full + "\r\n")
		slow := func(context.Context) (string, string, error) {
			time.Sleep(time.Second)
			return "me", "secret", nil
		}
		_, _, err := Open(t.Context(), nc, Handshake{Protocol: resp.RESP3, Credentials: slow}, conn.Options{})
		require.Equal(t, &HandshakeError{Command: "HELLO", Answer: full}, err)
	})
}
