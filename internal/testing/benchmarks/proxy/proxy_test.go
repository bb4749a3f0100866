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
	now, orders := time.Unix(1, 0), map[[levels]time.Duration]bool{}
	for range 100 {
		var order [levels]time.Duration
		for i := range order {
			order[i] = p.delay.due(now).Sub(now)
			soon := now.Add(jitter / 2)
			require.Equal(t, order[i], p.delay.due(soon).Sub(soon))
			now = now.Add(jitter)
		}
		require.ElementsMatch(t, []time.Duration{least, least + jitter/4, least + jitter/2, least + 3*jitter/4, least + jitter}, order)
		orders[order] = true
	}
	require.Greater(t, len(orders), 10)
}
