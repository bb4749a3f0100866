package conn

import (
	"context"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Half of the callers have very short deadlines. They give up before their requests are written, or while the reader
// allocates memory for their replies. The socket buffer is small, so many writes are partial.
func TestRepliesReachTheirCallersWhileOthersGiveUp(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.SetWriteBuffer(70<<10))
	go s.p.Echo()
	var callers sync.WaitGroup
	seed := testseed.First(t)
	for caller := range 16 {
		random, patient := rand.New(rand.NewPCG(seed, uint64(caller))), caller%2 == 0
		callers.Go(func() {
			for range 100 {
				value := strings.Repeat(strconv.Itoa(random.IntN(1000)), 1+random.IntN(1<<(10+random.IntN(6))))
				timeout := time.Minute
				if !patient {
					timeout = time.Duration(random.IntN(3)*random.IntN(500)) * time.Microsecond
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				x := batch(value, "a")
				err := s.c.Do(ctx, x)
				cancel()
				if err == nil && string(x.Reply(0)) != bulk(value) || err != nil && patient {
					t.Errorf("caller %d got a wrong reply or an error: %v", caller, err)
					return
				}
			}
		})
	}
	callers.Wait()
}

// A countingConn counts the reads from a socket, and all other looks at it.
type countingConn struct {
	*net.TCPConn
	looks atomic.Int64
}

func (c *countingConn) Read(p []byte) (int, error) {
	c.looks.Add(1)
	return c.TCPConn.Read(p)
}

func (c *countingConn) SyscallConn() (syscall.RawConn, error) {
	raw, err := c.TCPConn.SyscallConn()
	return countingRawConn{raw, &c.looks}, err
}

type countingRawConn struct {
	syscall.RawConn
	looks *atomic.Int64
}

func (c countingRawConn) Control(f func(uintptr)) error {
	c.looks.Add(1)
	return c.RawConn.Control(f)
}

// Polling would look at the socket thousands of times for each reply.
func TestNobodyPollsTheSocketBesideGoroutinesThatCompute(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var stop atomic.Bool
	var computing sync.WaitGroup
	defer computing.Wait()
	defer stop.Store(true)
	computing.Go(func() {
		for !stop.Load() {
		}
	})
	own, peer := loopback(t)
	nc := &countingConn{TCPConn: own}
	c := New(nc, Options{ReadTimeout: time.Minute})
	defer c.Close()
	go conntest.NewPeer(peer).Echo()
	const calls = 20
	for range calls {
		require.NoError(t, c.Do(t.Context(), batch("a")))
	}
	require.LessOrEqual(t, nc.looks.Load(), int64(3*calls))
}
