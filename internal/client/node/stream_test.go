package node

import (
	"bufio"
	"context"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestOpenStreamReturnsAnAuthenticatedConnection(t *testing.T) {
	const password = "a secret"
	n, err := refnode.Start(t.Context(), refnode.Config{Password: password})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	open := func(password string) (net.Conn, StreamInfo, error) {
		return OpenStream(t.Context(), PoolOptions{
			Dial:      func(ctx context.Context) (net.Conn, error) { return transport.TCP().Dial(ctx, n.Addr()) },
			Handshake: Handshake{Protocol: resp.RESP3, Credentials: fixedCredentials("", password)},
		})
	}
	for range 20 {
		nc, about, err := open(password)
		require.NoError(t, err)
		require.Equal(t, "default", about.Login.User)
		_, err = nc.Write([]byte("subscribe a\r\n"))
		require.NoError(t, err)
		line, err := bufio.NewReader(nc).ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, ">3\r\n", line, "the first bytes after the handshake, in RESP3")
		require.NoError(t, nc.Close())
	}
	_, _, err = open("wrong")
	require.True(t, isRefusal(err), err)

	client, server := net.Pipe()
	require.NoError(t, server.Close())
	_, _, err = OpenStream(t.Context(), PoolOptions{
		Dial:      func(context.Context) (net.Conn, error) { return client, nil },
		Handshake: Handshake{ClientName: "me"},
	})
	require.Error(t, err)
	_, err = client.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.ErrClosedPipe, "it was closed")
}
