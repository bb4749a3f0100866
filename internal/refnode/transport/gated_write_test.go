package transport_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

func TestShutGateBlocksWriteWhenBacklogIsFull(t *testing.T) {
	onEach(t, func(t *testing.T, network transport.Network) {
		client, server, gate := connectGated(t, network)
		sent := pattern(4<<20, 1)
		gate.Shut()
		n := writeUntilBlocked(t, server, sent)
		require.Equal(t, 256<<10, n)

		require.NoError(t, server.SetWriteDeadline(time.Time{}))
		rest := async(func() error {
			_, err := server.Write(sent[n:])
			return errors.Join(err, server.Close())
		})
		requireSilent(t, client)
		gate.Open()
		got, err := io.ReadAll(client)
		require.NoError(t, err)
		require.NoError(t, <-rest)
		require.True(t, bytes.Equal(sent, got))
	})
}

// A write deadline applies to the Write that it interrupts, and to later Writes. The data of
// earlier Writes must still arrive.
func TestWriteDeadlineDoesNotAffectEarlierWrites(t *testing.T) {
	onEach(t, func(t *testing.T, network transport.Network) {
		client, server, gate := connectGated(t, network)
		n := writeUntilBlocked(t, server, make([]byte, tooMuch)) // the peer reads nothing, so its buffers are full
		require.NoError(t, server.SetWriteDeadline(time.Time{}))
		gate.Shut()
		write(t, server, "held")
		require.NoError(t, server.SetWriteDeadline(past))
		gate.Open()
		_, err := io.CopyN(io.Discard, client, int64(n))
		require.NoError(t, err)
		requireRead(t, client, "held")

		// The deadline has passed, so this Write must fail, even though the connection has room for the data again.
		// The peer must never receive "late".
		_, err = server.Write([]byte("late"))
		requireTimeout(t, err, "write")
		require.NoError(t, server.SetWriteDeadline(time.Time{}))
		write(t, server, "in time")
		requireRead(t, client, "in time")
	})
}

// The test sends data in both directions. At the same time the gate is opened and shut
// repeatedly, and deadlines pass.
func TestGateLosesNoData(t *testing.T) {
	onEach(t, func(t *testing.T, network transport.Network) {
		client, server, gate := connectGated(t, network)
		var over atomic.Bool
		toggling := async(func() error {
			defer gate.Open()
			for r := rand.New(rand.NewPCG(1, 1)); !over.Load(); {
				gate.Shut()
				time.Sleep(time.Duration(r.IntN(100)) * time.Microsecond)
				gate.Open()
				time.Sleep(time.Duration(r.IntN(100)) * time.Microsecond)
			}
			return nil
		})
		request, reply := pattern(2<<20, 1), pattern(2<<20, 2)
		requested, replied := sending(client, request, 3), sending(server, reply, 4)
		received := receiving(server, request, 5)
		require.NoError(t, <-receiving(client, reply, 6))
		require.NoError(t, <-received)
		require.NoError(t, <-requested)
		require.NoError(t, <-replied)
		over.Store(true)
		require.NoError(t, <-toggling)
	})
}

// sending starts a goroutine that writes p in several pieces. After a timeout, it continues with the remaining data.
func sending(conn net.Conn, p []byte, seed uint64) <-chan error {
	r := rand.New(rand.NewPCG(seed, 0))
	return async(func() error {
		for len(p) > 0 {
			conn.SetWriteDeadline(time.Now().Add(time.Duration(r.IntN(300)) * time.Microsecond))
			n, err := conn.Write(p[:min(len(p), 1+r.IntN(20_000))])
			if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
			p = p[n:]
		}
		return nil
	})
}

// receiving starts a goroutine that reads until all expected bytes have arrived. It retries after a timeout.
func receiving(conn net.Conn, want []byte, seed uint64) <-chan error {
	r := rand.New(rand.NewPCG(seed, 0))
	return async(func() error {
		buf := make([]byte, 20_000)
		for got := 0; got < len(want); {
			conn.SetReadDeadline(time.Now().Add(time.Duration(r.IntN(300)) * time.Microsecond))
			n, err := conn.Read(buf[:1+r.IntN(len(buf)-1)])
			if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
			if !bytes.HasPrefix(want[got:], buf[:n]) {
				return errors.New("bytes are lost, or not in order")
			}
			got += n
		}
		return nil
	})
}

// While several goroutines write, the gate is opened and shut repeatedly.
func TestGateKeepsWritesInOnePiece(t *testing.T) {
	const writers, size = 8, 300_000
	onEach(t, func(t *testing.T, network transport.Network) {
		client, server, gate := connectGated(t, network)
		gate.Shut()
		var written []<-chan error
		for i := range writers {
			block := bytes.Repeat([]byte{byte(i)}, size)
			written = append(written, async(func() error {
				_, err := server.Write(block)
				return err
			}))
		}
		gate.Open()
		block := make([]byte, size)
		for range writers {
			_, err := io.ReadFull(client, block)
			require.NoError(t, err)
			require.Equal(t, size, bytes.Count(block, block[:1]))
			gate.Shut()
			runtime.Gosched()
			gate.Open()
		}
		for _, err := range written {
			require.NoError(t, <-err)
		}
	})
}

// slow is a connection that reports each Write to the test, and then blocks until the test lets it continue.
type slow struct {
	net.Conn
	writes chan string
	may    chan struct{}
}

func (c slow) Write(p []byte) (int, error) {
	c.writes <- string(p)
	<-c.may
	return len(p), nil
}

// The backlog is the data that was written while the gate was shut. When the gate opens, the data must be sent in this
// order: first the Writes that were already in progress, then the backlog, then new Writes.
func TestBacklogIsNotMixedWithOtherWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, inner := connect(t, transport.NewMemory())
		conn := slow{Conn: inner, writes: make(chan string, 4), may: make(chan struct{})}
		gate := transport.NewGate()
		server := transport.Link{Out: gate}.Wrap(conn)
		direct := async(func() error {
			_, err := server.Write([]byte("direct"))
			return err
		})
		require.Equal(t, "direct", <-conn.writes)
		gate.Shut()
		write(t, server, "held")
		gate.Open()
		write(t, server, " and later")
		synctest.Wait()
		require.Empty(t, conn.writes)

		conn.may <- struct{}{}
		require.NoError(t, <-direct)
		require.Equal(t, "held and later", <-conn.writes)
		write(t, server, "behind")
		synctest.Wait()
		require.Empty(t, conn.writes)
		conn.may <- struct{}{}
		require.Equal(t, "behind", <-conn.writes)
		conn.may <- struct{}{}
	})
}
