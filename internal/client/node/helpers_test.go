package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

var bulk = conntest.Bulk

// exchange returns an exchange with an ECHO request for each text.
func exchange(texts ...string) *conn.RequestBatch {
	x := &conn.RequestBatch{}
	for _, text := range texts {
		x.Request, _ = resp.AppendRequest(x.Request, []any{"ECHO", text})
		x.Ends = append(x.Ends, len(x.Request))
	}
	return x
}

// do submits an exchange and waits for its replies.
func do(ctx context.Context, c *Conn, x *conn.RequestBatch) error {
	if err := c.Submit(x); err != nil {
		return err
	}
	return c.Wait(ctx, x)
}

// A waitingCaller is a caller that waits on a goroutine of its own.
type waitingCaller struct {
	x   *conn.RequestBatch
	err chan error
}

// submitAndWait submits x, calls Wait on a new goroutine, and returns as soon as that
// goroutine waits.
func submitAndWait(t *testing.T, c *Conn, x *conn.RequestBatch) *waitingCaller {
	t.Helper()
	require.NoError(t, c.Submit(x))
	s := &waitingCaller{x, make(chan error, 1)}
	go func() { s.err <- c.Wait(t.Context(), x) }()
	synctest.Wait()
	return s
}

func repeatable(texts ...string) *conn.RequestBatch {
	x := exchange(texts...)
	x.Flags |= conn.Repeatable
	return x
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

// requireSentAway requires that the caller has returned with ErrStalled.
func (s *waitingCaller) requireSentAway(t *testing.T) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-s.err:
		require.ErrorIs(t, err, conn.ErrStalled)
	default:
		require.Fail(t, "it still waits")
	}
}

// waitUntilClosed waits until the connection is closed.
func waitUntilClosed(c *Conn) {
	for c.Err() == nil {
		time.Sleep(time.Millisecond)
	}
}
