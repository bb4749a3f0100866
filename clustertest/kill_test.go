//go:build integration

package clustertest_test

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestReplicaGetsNoPartOfAnInterruptedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 1, InMemory: true})
		master, replica := c.Addrs()[0], c.Addrs()[1]
		conn, err := c.Dial(t.Context(), master)
		require.NoError(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, "MULTI\nSET {k}1 v\nDEBUG SLEEP 100\nSET {k}2 v\nEXEC\n")
		require.NoError(t, err)
		synctest.Wait()
		require.NoError(t, c.Kill(master))

		conn, err = c.Dial(t.Context(), replica)
		require.NoError(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, "DBSIZE\nQUIT\n")
		require.NoError(t, err)
		replies, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Equal(t, ":0\r\n+OK\r\n", string(replies))
	})
}
