package node

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func fixedCredentials(user, password string) func(context.Context) (string, string, error) {
	return func(context.Context) (string, string, error) { return user, password, nil }
}

// dialAndOpen connects to addr and does the handshake.
func dialAndOpen(t *testing.T, addr string, h Handshake) (*Conn, resp.Protocol, error) {
	t.Helper()
	nc, err := transport.TCP().Dial(t.Context(), addr)
	require.NoError(t, err)
	c, protocol, err := Open(t.Context(), nc, h, conn.Options{})
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, protocol, err
}

// requestReply sends a request and returns the reply.
func requestReply(t *testing.T, c *Conn, args ...any) string {
	t.Helper()
	request, err := resp.AppendRequest(nil, args)
	require.NoError(t, err)
	x := &conn.RequestBatch{Request: request}
	require.NoError(t, do(t.Context(), c, x))
	return string(x.Reply(0))
}

func TestHandshake(t *testing.T) {
	const password = "a secret"
	n, err := refnode.Start(t.Context(), refnode.Config{Password: password})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	test := func(t *testing.T, addr string) {
		for _, version := range []resp.Protocol{resp.RESP2, resp.RESP3} {
			for _, user := range []string{"", "default"} {
				c, protocol, err := dialAndOpen(t, addr, Handshake{
					Protocol: version, Credentials: fixedCredentials(user, password), ClientName: "me", ReadOnly: true,
				})
				require.NoError(t, err)
				require.Equal(t, version, protocol)
				require.Equal(t, bulk("me"), requestReply(t, c, "CLIENT", "GETNAME"))
				require.Equal(t, version == resp.RESP3, strings.HasPrefix(requestReply(t, c, "HELLO"), "%"))
				flags := requestReply(t, c, "CLIENT", "LIST")
				require.Contains(t, flags, "flags=r", "READONLY")
			}
			c, _, err := dialAndOpen(t, addr, Handshake{Protocol: version, Credentials: fixedCredentials("me", "wrong secret")})
			require.Nil(t, c)
			var refusal *HandshakeError
			require.ErrorAs(t, err, &refusal)
			require.Contains(t, refusal.Answer, "WRONGPASS")
			require.NotContains(t, err.Error(), "secret")
		}
		_, _, err = dialAndOpen(t, addr, Handshake{ClientName: "me"})
		require.EqualError(t, err, "CLIENT SETNAME: NOAUTH Authentication required. (the node needs a password: set Options.Password)")
	}
	t.Run("node", func(t *testing.T) { test(t, n.Addr()) })
	t.Run("redis", func(t *testing.T) {
		test(t, realcluster.Start(t, realcluster.Config{Masters: 1, Password: password}).Addrs()[0])
	})
}

// Servers older than Redis 6 do not know HELLO.
func TestHandshakeFallsBackToRESP2(t *testing.T) {
	client, p := conntest.Pipe()
	asked := make(chan []string, 20)
	go func() {
		defer close(asked)
		for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
			asked <- args
			if args[0] == "HELLO" {
				p.Reply("-ERR unknown command 'HELLO', with args beginning with: '3' 'AUTH' 'default' 'secret' \r\n")
			} else {
				p.Reply("+OK\r\n")
			}
		}
	}()
	c, protocol, err := Open(t.Context(), client, Handshake{
		Protocol: resp.RESP3, Credentials: fixedCredentials("", "secret"), ClientName: "me", ReadOnly: true, Database: 2,
	}, conn.Options{})
	require.NoError(t, err)
	require.Equal(t, resp.RESP2, protocol)
	c.Close()
	var all []string
	for args := range asked {
		all = append(all, strings.Join(args, " "))
	}
	require.Equal(t, []string{
		"HELLO 3 AUTH default secret SETNAME me", "SELECT 2", "READONLY", "INFO",
		"AUTH secret", "CLIENT SETNAME me", "SELECT 2", "READONLY", "INFO",
	}, all)
}

func TestFailedHandshake(t *testing.T) {
	noCredentials := errors.New("the vault is shut")
	for _, tc := range []struct {
		name   string
		answer string // if empty, the node closes the connection without a reply
		h      Handshake
		text   string
		is     error
	}{
		{"credentials", "+OK\r\n", Handshake{Credentials: func(context.Context) (string, string, error) { return "", "", noCredentials }}, "credentials: the vault is shut", noCredentials},
		{"the peer hangs up", "", Handshake{Protocol: resp.RESP3}, "HELLO: ", io.EOF},
		{"arguments are not quoted", "-ERR unknown command 'AUTH', with args beginning with: 'secret'\r\n", Handshake{Credentials: fixedCredentials("", "secret")}, "AUTH: ERR unknown command 'AUTH'", nil},
		{"no RESP at all", "HTTP/1.1 400 Bad Request\r\n", Handshake{Protocol: resp.RESP3}, "HELLO: ", resp.ErrMalformed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			client, p := conntest.Pipe()
			go func() {
				p.ReadRequest()
				p.Reply(tc.answer)
				_ = p.Close()
			}()
			_, _, err := Open(t.Context(), client, tc.h, conn.Options{})
			require.ErrorContains(t, err, tc.text)
			require.NotContains(t, err.Error(), "secret")
			if tc.is != nil {
				require.ErrorIs(t, err, tc.is)
			}
			_ = p.Close()
		})
	}
}
