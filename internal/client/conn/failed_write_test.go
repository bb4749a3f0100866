package conn

import (
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// A breakingConn accepts a limited number of bytes, given in the field `left`. After that, its writes fail.
type breakingConn struct {
	net.Conn
	left int
}

func (c *breakingConn) Write(p []byte) (int, error) {
	n := min(len(p), c.left)
	if c.left -= n; n < len(p) {
		return n, io.ErrClosedPipe
	}
	return n, nil
}

func TestOnlyAWriteOfNoBytesProvesThatNothingWasSent(t *testing.T) {
	for accepted, unsent := range map[int][]bool{
		0:            {runtime.GOOS != "windows", true}, // see countsWrites
		1:            {false, true},                     // the failed Write did not include the end of the second request, so that request is unsent
		maxPiece:     {false, runtime.GOOS != "windows"},
		maxPiece + 1: {false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, _ := conntest.Pipe()
			c := New(&breakingConn{client, accepted}, Options{})
			defer c.Close()
			x := batch("a", string(make([]byte, maxPiece)))
			require.ErrorIs(t, c.Do(t.Context(), x), io.ErrClosedPipe)
			require.Equal(t, unsent, []bool{c.Unsent(x, 0), c.Unsent(x, 1)}, "%d bytes accepted", accepted)
		})
	}
}

func TestCountOfTLSIsTrustedOnlyOverTCP(t *testing.T) {
	require.True(t, countsWrites(tls.Client(&net.TCPConn{}, nil), "linux"))
	require.False(t, countsWrites(tls.Client(&breakingConn{}, nil), "linux"))
	require.False(t, countsWrites(&net.TCPConn{}, "windows"))
}
