//go:build integration

package main

import (
	"flag"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/examples/addrflag"
)

func TestAllProgramsTakeTheSameAddresses(t *testing.T) {
	t.Setenv("REDISCLI_AUTH", "inherited")
	for _, list := range []string{
		"a:1,b", "a:1, b:6379,", "a:1 b", "redis://a:1,b", "a:1,valkey://b", "valkeys://u:p,q@a:1", "rediss://:p@a:1, rediss://:p@b", "[::1]:1,10.0.0.1",
	} {
		c := newConnection(flag.NewFlagSet("ops", flag.ContinueOnError))
		require.NoError(t, c.Add(list), list)
		want, err := c.options(t.Context())
		require.NoError(t, err, list)
		got, err := addrflag.Parse(list)
		require.NoError(t, err, list)
		require.Equal(t, []any{want.Addrs, want.Username, want.Password, want.TLSConfig != nil},
			[]any{got.Addrs, got.Username, got.Password, got.TLSConfig != nil}, list)
	}
}

// A server without TLS takes the handshake for the beginning of a command, and waits for the rest.
func TestTLSAtAPlainPortIsNamed(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	var out strings.Builder
	require.NotZero(t, run(t.Context(), []string{"health", "-u", "rediss://" + silent.Addr().String(), "-timeout", "1s", "-patience", "1s"}, &out, &out))
	require.Contains(t, out.String(), "does not use TLS")
}
