package proxy

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The data is larger than the buffers of the sockets, so the proxy must keep what they do not take.
func TestProxyDelaysDataAndKeepsItsOrder(t *testing.T) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer echo.Close()
	go func() {
		if conn, err := echo.Accept(); err == nil {
			defer conn.Close()
			_, _ = io.Copy(conn, conn)
		}
	}()
	p, err := Start([]string{echo.Addr().String()})
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close()) }()
	const delay = 20 * time.Millisecond
	p.SetDelay(delay, delay/4)
	conn, err := net.Dial("tcp", p.Addrs[echo.Addr().String()])
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))

	for _, size := range []int{1, 16 << 20, 1} {
		sent, received := make([]byte, size), make([]byte, size)
		_, _ = rand.Read(sent)
		start := time.Now()
		go func() { _, _ = conn.Write(sent) }()
		_, err = io.ReadFull(conn, received)
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(start), delay)
		require.True(t, bytes.Equal(sent, received))
	}
}

func TestJitterFollowsTheTimeAndNotThePackets(t *testing.T) {
	const least, jitter = time.Millisecond, 2 * time.Millisecond
	var p Proxy
	p.SetDelay(least, jitter)
	seen := map[time.Duration]bool{}
	for now := time.Unix(1, 0); now.Before(time.Unix(2, 0)); now = now.Add(jitter) {
		d := p.delay.due(now).Sub(now)
		require.GreaterOrEqual(t, d, least)
		require.LessOrEqual(t, d, least+jitter)
		soon := now.Add(jitter / 2)
		require.Equal(t, d, p.delay.due(soon).Sub(soon))
		seen[d] = true
	}
	require.Greater(t, len(seen), 400)
}
