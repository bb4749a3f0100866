package routing

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// openWith opens one connection as a pool with these options does.
func openWith(ctx context.Context, o *redis.Options) (*node.Conn, resp.Protocol, error) {
	pool := poolOptionsFrom(o)
	nc, err := pool.Dial(ctx)
	if err != nil {
		return nil, 0, err
	}
	return node.Open(ctx, nc, pool.Handshake, conn.Options{})
}

func requestReply(t *testing.T, c *conn.Conn, args ...any) string {
	request, err := resp.AppendRequest(nil, args)
	require.NoError(t, err)
	x := &conn.RequestBatch{Request: request}
	require.NoError(t, c.Do(t.Context(), x))
	return string(x.Reply(0))
}

func TestOnConnectUsesTheNewConnection(t *testing.T) {
	server := realcluster.Start(t, realcluster.Config{Standalone: true, Password: "pw"})
	for _, version := range []resp.Protocol{resp.RESP2, resp.RESP3} {
		var id int64
		c, protocol, err := openWith(t.Context(), &redis.Options{
			Addr: server.Addrs()[0], Protocol: int(version), Password: "pw", ClientName: "me",
			OnConnect: func(ctx context.Context, cn *redis.Conn) error {
				require.Equal(t, "me", cn.ClientGetName(ctx).Val(), "the connection is set up")
				id = cn.ClientID(ctx).Val()
				_, err := cn.Pipelined(ctx, func(p redis.Pipeliner) error {
					p.Select(ctx, 7)
					p.Set(ctx, "in database", strings.Repeat("7", 100_000), 0)
					return nil
				})
				return err
			},
		})
		require.NoError(t, err)
		defer c.Close()
		require.Equal(t, version, protocol)
		require.NotZero(t, id)
		require.Equal(t, resp.AppendInt(nil, id), []byte(requestReply(t, c.Conn, "CLIENT", "ID")))
		require.Equal(t, ":1\r\n", requestReply(t, c.Conn, "DBSIZE"), "database 7 is still selected")
		require.Equal(t, version == resp.RESP3, strings.HasPrefix(requestReply(t, c.Conn, "HELLO"), "%"))
	}
}

func TestFailedOnConnectFailsTheHandshake(t *testing.T) {
	server := realcluster.Start(t, realcluster.Config{Standalone: true})
	own := errors.New("no more connections today")
	var cancel context.CancelFunc
	for name, tc := range map[string]struct {
		onConnect func(context.Context, *redis.Conn) error
		text      string
		is        error
		refused   bool
	}{
		"own error":   {func(context.Context, *redis.Conn) error { return own }, "OnConnect: no more connections today", own, false},
		"error reply": {func(ctx context.Context, cn *redis.Conn) error { return cn.Do(ctx, "nosuchcommand").Err() }, "OnConnect: ERR unknown command", nil, true},
		"ctx ends": {func(context.Context, *redis.Conn) error {
			cancel()
			select {}
		}, "OnConnect: context canceled", context.Canceled, false},
	} {
		t.Run(name, func(t *testing.T) {
			var ctx context.Context
			ctx, cancel = context.WithCancel(t.Context())
			defer cancel()
			_, _, err := openWith(ctx, &redis.Options{Addr: server.Addrs()[0], Protocol: 2, OnConnect: tc.onConnect})
			require.ErrorContains(t, err, tc.text)
			if tc.is != nil {
				require.ErrorIs(t, err, tc.is)
			}
			require.Equal(t, tc.refused, errors.As(err, new(*node.HandshakeError)))
		})
	}
}
