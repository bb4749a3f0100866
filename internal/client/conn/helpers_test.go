package conn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/stretchr/testify/require"
)

// connect returns a Conn and its peer.
func connect(t *testing.T, opts Options) (*Conn, *conntest.Peer) {
	t.Helper()
	client, p := conntest.Pipe()
	c := New(client, opts)
	t.Cleanup(func() {
		_ = p.Close()
		c.Close()
	})
	return c, p
}

var bulk = conntest.Bulk

// batch returns a RequestBatch with an ECHO request for each text.
func batch(texts ...string) *RequestBatch {
	x := &RequestBatch{}
	for _, text := range texts {
		x.Request, _ = resp.AppendRequest(x.Request, []any{"ECHO", text})
		x.Ends = append(x.Ends, len(x.Request))
	}
	return x
}

func repeatable(texts ...string) *RequestBatch {
	x := batch(texts...)
	x.Flags |= Repeatable
	return x
}

// An outcome records what Do returned, and when.
type outcome struct {
	err error
	at  time.Time
}

// doInBackground calls Do on a new goroutine.
func doInBackground(ctx context.Context, c *Conn, x *RequestBatch) <-chan outcome {
	over := make(chan outcome, 1)
	go func() {
		err := c.Do(ctx, x)
		over <- outcome{err, time.Now()}
	}()
	return over
}

// A lateReport records a call of Options.OnLate.
type lateReport struct {
	reply int64
	at    time.Time
}

// connectReportingLate returns a connection that reports late replies to the channel.
func connectReportingLate(t *testing.T, opts Options) (*Conn, *conntest.Peer, chan lateReport) {
	late := make(chan lateReport, 16)
	opts.OnLate = func(_ *Conn, turn int64) { late <- lateReport{turn, time.Now()} }
	c, p := connect(t, opts)
	return c, p, late
}

// A waitingCaller is a caller that waits on a goroutine of its own.
type waitingCaller struct {
	x   *RequestBatch
	err chan error
}

// submitAndWait submits x, calls Wait on a new goroutine, and returns as soon as that
// goroutine waits.
func submitAndWait(t *testing.T, c *Conn, x *RequestBatch) *waitingCaller {
	t.Helper()
	require.NoError(t, c.Submit(x))
	s := &waitingCaller{x, make(chan error, 1)}
	go func() { s.err <- c.Wait(t.Context(), x) }()
	synctest.Wait()
	return s
}

// requireStillWaits requires that the caller is still waiting.
func (s *waitingCaller) requireStillWaits(t *testing.T) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-s.err:
		require.Fail(t, "it has returned", "%v", err)
	default:
	}
}

// requireReply requires that the caller has received the given reply.
func (s *waitingCaller) requireReply(t *testing.T, reply string) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-s.err:
		require.NoError(t, err)
		require.Equal(t, reply, string(s.x.Reply(0)))
	default:
		require.Fail(t, "it still waits")
	}
}

// requireSentAway requires that the caller has returned with ErrStalled.
func (s *waitingCaller) requireSentAway(t *testing.T) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-s.err:
		require.ErrorIs(t, err, ErrStalled)
	default:
		require.Fail(t, "it still waits")
	}
}

// blockWrites fills the buffers of the connection, so that later requests stay queued until
// the peer reads.
func blockWrites(t *testing.T, c *Conn) *waitingCaller {
	return submitAndWait(t, c, batch(string(make([]byte, 1<<20))))
}

// unblockWrites reads the large request that blockWrites has submitted, and replies to it.
func unblockWrites(p *conntest.Peer, t *testing.T) {
	require.Len(t, p.ReadRequest()[1], 1<<20)
	p.Reply("+OK\r\n")
}

// requireTook requires that timeout <= took <= timeout+minReadTime.
func requireTook(t *testing.T, timeout, took time.Duration) {
	t.Helper()
	require.GreaterOrEqual(t, took, timeout)
	require.LessOrEqual(t, took, timeout+minReadTime)
}

// severalPieces is the size of a request that needs several writes.
const severalPieces = 8 * maxPiece

// awaitClosed waits until the connection has closed.
func awaitClosed(c *Conn) { c.goroutines.Wait() }
