package node

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// An authRecorder is a node that records the passwords with which connections authenticate.
type authRecorder struct {
	mu      sync.Mutex
	logins  []string
	rejects bool
	dials   int
}

func (g *authRecorder) dial(context.Context) (net.Conn, error) {
	client, p := conntest.Pipe()
	g.mu.Lock()
	g.dials++
	g.mu.Unlock()
	go g.serve(p)
	return client, nil
}

func (g *authRecorder) serve(p *conntest.Peer) {
	defer p.Close()
	for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
		p.Reply(g.reply(args))
	}
}

func (g *authRecorder) reply(args []string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if args[0] != "AUTH" {
		return "+OK\r\n"
	}
	g.logins = append(g.logins, args[len(args)-1])
	if g.rejects {
		return "-WRONGPASS no\r\n"
	}
	return "+OK\r\n"
}

func (g *authRecorder) recorded() (logins []string, dials int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return append([]string(nil), g.logins...), g.dials
}

func TestRenewCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &authRecorder{}
		var password atomic.Value
		password.Store("one")
		p := NewPool(PoolOptions{Dial: g.dial, Handshake: Handshake{
			Credentials: func(context.Context) (string, string, error) {
				if password.Load() == "none" {
					return "", "", errors.New("no idea")
				}
				return "", password.Load().(string), nil
			},
		}})
		defer p.Close()
		use := func() *Conn {
			c, opening := p.Shared(ReadLane)
			if c == nil {
				var err error
				c, err = opening.Wait(t.Context())
				require.NoError(t, err)
			}
			require.NoError(t, do(t.Context(), c, exchange("x")))
			return c
		}
		renew := func(to string) {
			password.Store(to)
			p.RenewCredentials()
			time.Sleep(time.Second)
		}
		first := use()
		renew("one")
		logins, dials := g.recorded()
		require.Equal(t, []string{"one"}, logins, "the password is the same")
		require.Equal(t, 1, dials)

		renew("two")
		logins, _ = g.recorded()
		require.Equal(t, []string{"one", "two"}, logins)
		require.Same(t, first, use())
		renew("none")
		require.Same(t, first, use(), "there are no new credentials")

		g.mu.Lock()
		g.rejects = true
		g.mu.Unlock()
		renew("three")
		g.mu.Lock()
		g.rejects = false
		g.mu.Unlock()
		require.Same(t, first, use(), "it keeps its old login")
		renew("three")
		require.Same(t, first, use())
		logins, dials = g.recorded()
		require.Equal(t, []string{"one", "two", "three", "three"}, logins, "the rejected password is tried again")
		require.Equal(t, 1, dials)
	})
}

// If the credentials change during the handshake of a connection, the connection must switch to the new credentials.
func TestCredentialsChangeDuringHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &authRecorder{}
		var p *Pool
		asked := 0
		p = NewPool(PoolOptions{Dial: g.dial, Handshake: Handshake{
			Credentials: func(context.Context) (string, string, error) {
				if asked++; asked == 1 {
					p.RenewCredentials()
					return "", "old", nil
				}
				return "", "new", nil
			},
		}})
		defer p.Close()
		c := mustShare(t, p)
		synctest.Wait()
		require.Equal(t, conn.Login{Password: "new"}, c.Login())
		logins, dials := g.recorded()
		require.Equal(t, []string{"old", "new"}, logins)
		require.Equal(t, 1, dials)
	})
}

// Handshake.Credentials may return a new token for each connection. The pool must still reuse these connections, until
// the credentials are renewed.
func TestBorrowedConnectionsWithATokenEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &authRecorder{}
		var tokens atomic.Int64
		p := NewPool(PoolOptions{Dial: g.dial, Handshake: Handshake{
			Credentials: func(context.Context) (string, string, error) {
				return "", strconv.FormatInt(tokens.Add(1), 10), nil
			},
		}})
		defer p.Close()
		borrowTwo := func() (dials int) {
			a, b := mustBorrow(t, p), mustBorrow(t, p)
			p.GiveBack(a)
			p.GiveBack(b)
			_, dials = g.recorded()
			return dials
		}
		for range 5 {
			require.Equal(t, 2, borrowTwo())
		}
		a := mustBorrow(t, p)
		p.RenewCredentials()
		synctest.Wait()
		p.GiveBack(a)
		synctest.Wait()
		require.Equal(t, "3", a.Login().Password, "no connection keeps a login from before the renewal")
		require.Equal(t, 2, borrowTwo())
	})
}
