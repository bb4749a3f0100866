package main

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"testing/synctest"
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
	p, err := startProxy([]string{echo.Addr().String()})
	require.NoError(t, err)
	defer func() { require.NoError(t, p.close()) }()
	const delay = 20 * time.Millisecond
	p.delay.Store(int64(delay))
	conn, err := net.Dial("tcp", p.addrs[echo.Addr().String()])
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))

	for _, size := range []int{1, 16 * megabyte, 1} {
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

func TestSlowLinkCarriesHundredMegabitsPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &newSlowLink(100).in
		d.reserve(50e6 / 8)
		require.Equal(t, time.Second-linkBurst, d.reserve(50e6/8))
	})
}
