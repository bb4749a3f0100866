//go:build integration

package harness

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// ClosedPort returns an address on which no server listens.
func ClosedPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

// SilentPort returns the address of a server that accepts connections but never answers.
func SilentPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l.Addr().String()
}
