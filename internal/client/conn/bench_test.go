package conn

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// BenchmarkConn sends small requests over loopback TCP to a server that always replies OK.
// Each call makes a new RequestBatch. This costs two allocations, including the memory for the replies.
func BenchmarkConn(b *testing.B) {
	for _, callers := range []int{1, 16, 64, 256} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			benchCallers(b, callers, func(ctx context.Context, c *Conn, request []byte) func() error {
				return func() error { return c.Do(ctx, &RequestBatch{Request: request}) }
			})
		})
	}
}

// BenchmarkUsedBatches sends small requests over loopback TCP. Each caller reuses one RequestBatch, as package routing
// does.
func BenchmarkUsedBatches(b *testing.B) {
	for _, callers := range []int{1, 32} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) { benchUsed(b, callers, 1) })
	}
}

// BenchmarkBatch sends 100 requests in one RequestBatch.
func BenchmarkBatch(b *testing.B) {
	for _, callers := range []int{1, 32} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) { benchUsed(b, callers, 100) })
	}
}

func benchUsed(b *testing.B, callers, requests int) {
	benchCallers(b, callers, func(ctx context.Context, c *Conn, request []byte) func() error {
		x := &RequestBatch{}
		return func() error {
			x.Reset()
			for range requests {
				x.Request = append(x.Request, request...)
				x.Ends = append(x.Ends, len(x.Request))
			}
			return c.Do(ctx, x)
		}
	})
	b.ReportMetric(float64(b.N*requests)/b.Elapsed().Seconds(), "requests/s")
}

// benchCallers divides b.N calls among the callers. The function `caller` sets up one caller and returns the call to
// measure.
func benchCallers(b *testing.B, callers int, caller func(ctx context.Context, c *Conn, request []byte) func() error) {
	c := dialOK(b)
	request, err := resp.AppendRequest(nil, []any{"GET", "key"})
	require.NoError(b, err)
	work := make(chan int, callers)
	for i := range callers {
		work <- (b.N + i) / callers
	}
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	b.ReportAllocs()
	b.ResetTimer()
	var running sync.WaitGroup
	for range callers {
		running.Go(func() {
			call := caller(ctx, c, request)
			for range <-work {
				if err := call(); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
}

// dialOK returns a connection to a server that replies OK to each request.
func dialOK(b *testing.B) *Conn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	var server sync.WaitGroup
	server.Go(func() { serveOK(l) })
	nc, err := net.Dial("tcp", l.Addr().String())
	require.NoError(b, err)
	c := New(nc, Options{ReadTimeout: 3e9, WriteTimeout: 3e9})
	b.Cleanup(func() {
		c.Close()
		_ = l.Close()
		server.Wait()
	})
	return c
}

func serveOK(l net.Listener) {
	nc, err := l.Accept()
	if err != nil {
		return
	}
	defer nc.Close()
	in := make([]byte, 64<<10)
	ok := bytes.Repeat([]byte("+OK\r\n"), len(in))
	for {
		n, err := nc.Read(in)
		if err != nil {
			return
		}
		if _, err := nc.Write(ok[:5*bytes.Count(in[:n], []byte("*"))]); err != nil {
			return
		}
	}
}

// BenchmarkTimeUnderLock reports how long the reader holds Conn.mu for each reply, and how long it works for one in all. Small
// replies come 64 in a read, as with many callers.
func BenchmarkTimeUnderLock(b *testing.B) {
	for _, test := range []struct{ size, callers int }{{64, 64}, {512, 64}, {64_000, 1}} {
		b.Run(fmt.Sprintf("bytes=%d", test.size), func(b *testing.B) {
			nc, peer := net.Pipe() // nothing arrives, so the benchmark is the only reader
			go func() { _, _ = io.Copy(io.Discard, peer) }()
			c := New(nc, Options{ReadTimeout: time.Hour, MaxInFlight: 1000})
			defer c.Close()
			read := bytes.Repeat([]byte(bulk(strings.Repeat("v", test.size))), test.callers)
			batches := make([]RequestBatch, test.callers)
			var locked, all time.Duration
			for b.Loop() {
				for i := range batches {
					batches[i].Reset()
					batches[i].Request = append(batches[i].Request, Ping...)
					require.NoError(b, c.Submit(&batches[i]))
				}
				for !c.MayAnswerSoon() {
					runtime.Gosched()
				}
				begun := time.Now()
				_, _ = c.split(read)
				split := time.Now()
				c.applyRead(readResult{size: len(read)})
				locked += time.Since(split)
				c.store()
				all += time.Since(begun)
				c.completed = c.completed[:0]
			}
			replies := float64(b.N * test.callers)
			b.ReportMetric(float64(locked)/replies, "locked-ns/reply")
			b.ReportMetric(float64(all)/replies, "all-ns/reply")
		})
	}
}
