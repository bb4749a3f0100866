//go:build integration

package resp_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestAppendRequestMatchesGoRedis(t *testing.T) {
	conn := &fakeConn{}
	client := conn.client(t, resp.RESP2)
	require.NoError(t, client.Ping(t.Context()).Err())

	requests := [][]any{goodArgs, {"PING"}}
	for _, arg := range goodArgs {
		requests = append(requests, []any{"SET", "k", arg})
	}
	for _, args := range requests {
		conn.sent.Reset()
		require.NoError(t, client.Do(t.Context(), args...).Err())
		got, err := resp.AppendRequest([]byte("before"), args)
		require.NoError(t, err)
		require.Equal(t, "before"+conn.sent.String(), string(got))

		read, err := readAll(got[len("before"):], whole)
		require.Equal(t, io.EOF, err)
		require.Len(t, read, 1)
		require.Len(t, read[0], len(args))
	}
	for _, arg := range badArgs {
		require.Error(t, client.Do(t.Context(), "SET", "k", arg).Err(), "%T", arg)
	}
}

func TestGoRedisReadsReplies(t *testing.T) {
	for _, p := range []resp.Protocol{resp.RESP2, resp.RESP3} {
		conn := &fakeConn{}
		client := conn.client(t, p)
		for _, tt := range replies {
			want := tt.want2
			if p == resp.RESP3 {
				want = tt.want3
			}
			conn.answer = string(tt.append(p, nil))
			decoded, err := client.Do(t.Context(), "ANY").Result()
			if want == nil {
				require.Equal(t, redis.Nil, err, tt.name)
				continue
			}
			require.NoError(t, err, tt.name)
			require.Equal(t, want, decoded, tt.name)
		}
	}
}

func TestGoRedisReadsErrors(t *testing.T) {
	conn := &fakeConn{}
	client := conn.client(t, resp.RESP3)
	for text, want := range errorReplies {
		conn.answer = string(resp.AppendError(nil, text))
		err := client.Do(t.Context(), "ANY").Err()
		var reply redis.Error
		require.ErrorAs(t, err, &reply)
		require.Equal(t, strings.TrimSuffix(want[1:], "\r\n"), err.Error())
	}
}

// fakeConn records the bytes that are sent, and answers every Write.
type fakeConn struct {
	net.Conn
	sent   bytes.Buffer
	answer string
	unread bytes.Buffer
}

func (c *fakeConn) Write(p []byte) (int, error) {
	answer := c.answer
	switch {
	case bytes.Contains(p, []byte("hello")):
		answer = "%1\r\n+proto\r\n:3\r\n"
	case answer == "":
		answer = "+OK\r\n"
	}
	c.unread.WriteString(answer)
	return c.sent.Write(p)
}

func (c *fakeConn) Read(p []byte) (int, error)       { return c.unread.Read(p) }
func (c *fakeConn) Close() error                     { return nil }
func (c *fakeConn) SetDeadline(time.Time) error      { return nil }
func (c *fakeConn) SetReadDeadline(time.Time) error  { return nil }
func (c *fakeConn) SetWriteDeadline(time.Time) error { return nil }
func (c *fakeConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c *fakeConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }

// client returns a client that uses c for all its connections.
func (c *fakeConn) client(t *testing.T, p resp.Protocol) *redis.Client {
	client := redis.NewClient(&redis.Options{
		Dialer:                   func(context.Context, string, string) (net.Conn, error) { return c, nil },
		Protocol:                 int(p),
		PoolSize:                 1,
		MaxRetries:               -1,
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	t.Cleanup(func() { client.Close() })
	return client
}
