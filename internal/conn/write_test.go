package conn

import (
	"fmt"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slotmesh/slotmesh/internal/conn/conntest"
	"github.com/stretchr/testify/require"
)

// The timeout is not exact: the connection closes after 1 to 1.5 times the write timeout.
func TestWriteTimeoutClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{WriteTimeout: 10 * time.Second})
		for _, x := range []*Exchange{exchange(string(make([]byte, 4<<20))), exchange("behind")} {
			require.NoError(t, c.Submit(x))
		}
		start := time.Now()
		<-c.closed
		require.ErrorIs(t, c.Err(), os.ErrDeadlineExceeded)
		took := time.Since(start)
		require.GreaterOrEqual(t, took, 10*time.Second)
		require.LessOrEqual(t, took, 15*time.Second)
	})
}

func TestSubmitDoesNotBlockWithBlockingWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		c := New(client, Options{ReadTimeout: time.Minute, WriteTimeout: time.Minute, BlockingWrites: true})
		defer func() { _ = server.Close(); c.Close() }()
		p := conntest.NewPeer(server)
		var all []*Exchange
		for i := range 10 {
			x := exchange(fmt.Sprint(i))
			x.WaitsAtOnce = i%2 == 0
			require.NoError(t, c.Submit(x))
			all = append(all, x)
		}
		go p.Echo()
		for i, x := range all {
			require.NoError(t, c.Wait(t.Context(), x))
			require.Equal(t, bulk(fmt.Sprint(i)), string(x.Reply(0)))
		}
	})
}
