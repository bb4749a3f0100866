package conn

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

type halfClosable struct {
	net.Conn
	closedWrite chan struct{}
}

func (h halfClosable) CloseWrite() error {
	close(h.closedWrite)
	return nil
}

func TestCloseEndsABlockingPopByClosingTheSendingHalf(t *testing.T) {
	for _, isSilent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			nc, node := conntest.Pipe()
			defer node.Close()
			half := halfClosable{nc, make(chan struct{})}
			c, x := New(half, Options{}), batch("pop")
			x.Block, x.PopsEnd = -1, 1
			require.NoError(t, c.Submit(x))
			node.ReadRequest()
			go func() {
				<-half.closedWrite
				if !isSilent {
					node.Reply(bulk("job"))
				}
			}()
			began := time.Now()
			c.CloseAfterPops()
			if err := c.Wait(t.Context(), x); isSilent {
				require.ErrorIs(t, err, ErrClosed)
				require.Equal(t, popPatience, time.Since(began))
			} else {
				require.NoError(t, err)
				require.Equal(t, bulk("job"), string(x.Reply(0)))
				require.Zero(t, time.Since(began))
			}
		})
	}
}
