//go:build integration

package slotmesh

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"
)

// The context of a call of Monitor may live much longer than the client.
func TestContextDoesNotKeepClosedNodeClients(t *testing.T) {
	s := newNodeClients(nil, nil)
	require.NoError(t, s.closeAfter(t.Context(), io.NopCloser(nil)))
	s.close()
	closed := weak.Make(s)
	require.Eventually(t, func() bool { runtime.GC(); return closed.Value() == nil }, 30*time.Second, 10*time.Millisecond)
}

func TestFailedTLSDialOfANodeClientKeepsItsError(t *testing.T) {
	dial := func(context.Context, string, string) (net.Conn, error) { return (*tls.Conn)(nil), io.EOF } // as with `return tls.Dial(...)`
	_, err := dialCheckable(dial)(t.Context(), "tcp", "")
	require.Equal(t, io.EOF, err)
}
