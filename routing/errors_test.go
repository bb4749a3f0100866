package routing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

func TestSafeToRetryNeedsProofThatNothingWasExecuted(t *testing.T) {
	failed := func(o Outcome, err error) error { return &Error{Op: "incr", Outcome: o, Err: err} }
	for _, test := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{redis.Nil, false},
		{redis.TxFailedErr, false},
		{io.EOF, false},
		{context.Canceled, false},
		{context.DeadlineExceeded, false},
		{errors.New(tryAgain), false}, // not a redis.Error, so not an error reply of a server
		{failed(Unknown, io.EOF), false},
		{failed(Done, io.EOF), false},
		{failed(NotExecuted, io.EOF), true},
		{fmt.Errorf("wrapped: %w", failed(NotExecuted, io.EOF)), true},
		{fmt.Errorf("wrapped: %w", failed(Unknown, io.EOF)), false},
		{failed(NotExecuted, context.DeadlineExceeded), true},
		{failed(NotExecuted, ErrTooManyRedirects), true},
		{failed(Unknown, ErrTooManyRedirects), false},
		{failed(NotExecuted, ErrUncovered), true},
		{failed(NotExecuted, ErrCrossSlot), false},
		{failed(NotExecuted, ErrUnsupported), false},
		{failed(NotExecuted, ErrClosed), false},
		{failed(NotExecuted, ErrArguments), false},
		{ErrClosed, false}, {ErrCrossSlot, false}, {ErrUnsupported, false},
		{serverError(tryAgain), true},
		{serverError(clusterDown), true},
		{serverError(loading), true},
		{serverError(masterDown), true},
		{serverError(readOnly), true},
		{serverError(busy), true},
		{serverError(maxClients), true},
		{fmt.Errorf("wrapped: %w", serverError(busy)), true},
		{serverError("BUSY in other words"), false},
		{serverError("TRYAGAIN in other words"), false},
		{serverError("MOVED 1 10.0.0.1:7000"), false}, // the router follows real redirections, so a MOVED that reaches the caller came from a script
		{serverError("NOPERM no"), false},
		{serverError("OOM no"), false},
		{serverError("WRONGTYPE no"), false},
		{serverError("ERR no"), false},
		{failed(Unknown, serverError(tryAgain)), false},
	} {
		require.Equal(t, test.want, SafeToRetry(test.err), "%v", test.err)
	}
}

func TestTimeoutIsAboutTheCause(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for _, test := range []struct {
		cause error
		want  bool
	}{
		{nil, false},
		{refused, false},
		{io.EOF, false},
		{context.Canceled, false},
		{context.DeadlineExceeded, true},
		{conn.ErrSilent, true},
		{&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, true},
		{deadlineError(context.DeadlineExceeded, refused), true},
		{fmt.Errorf("%w; an earlier attempt ended in: %w", refused, conn.ErrSilent), false},
		{circuitError{away: &node.UnavailableError{Err: conn.ErrSilent}}, false},
	} {
		err := &Error{Op: "get", Outcome: NotExecuted, Err: test.cause}
		require.Implements(t, (*net.Error)(nil), err)
		require.Equal(t, test.want, err.Timeout(), "%v", err)
		require.Equal(t, SafeToRetry(err), err.Temporary())
	}
}

func TestErrorWrapsItsCauseAndNamesTheFacts(t *testing.T) {
	for _, cause := range []error{ErrTooManyRedirects, ErrCrossSlot, ErrUncovered, ErrUnsupported, ErrClosed, io.EOF} {
		err := error(&Error{Op: "get", Addr: "h:1", Slot: 7, Attempts: 3, Outcome: NotExecuted, Err: cause})
		require.ErrorIs(t, err, cause)
		for _, part := range []string{"get", "h:1", "slot 7", "3 attempts", "not executed", cause.Error()} {
			require.ErrorContains(t, err, part)
		}
	}
	require.ErrorIs(t, ErrClosed, redis.ErrClosed)
	require.ErrorIs(t, ErrCrossSlot, redis.ErrCrossSlot)
	require.ErrorContains(t, ErrTooManyRedirects, "too many cluster redirections")
	require.Equal(t, Unknown, Outcome(0))
}

// severalFailed is a severalError, such as that of a batch.
type severalFailed struct {
	error
	safe bool
}

func (e severalFailed) Unwrap() []error   { return []error{e.error} }
func (e severalFailed) SafeToRetry() bool { return e.safe }

func TestOutermostErrorStatesTheOutcome(t *testing.T) {
	type stating struct {
		outcome Outcome
		wrap    func(error) error
	}
	all := []stating{
		{Unknown, func(err error) error { return &Error{Outcome: Unknown, Err: err} }},
		{NotExecuted, func(err error) error { return &Error{Outcome: NotExecuted, Err: err} }},
		{Done, func(err error) error { return &Error{Outcome: Done, Err: err} }},
		{Unknown, func(err error) error { return severalFailed{err, false} }},
		{NotExecuted, func(err error) error { return severalFailed{err, true} }},
		{Unknown, asPartlyRun},
	}
	for _, cause := range []error{io.EOF, serverError(loading), asExecuted(serverError(tryAgain))} {
		for i, outer := range all {
			for j, inner := range all {
				err := fmt.Errorf("job: %w", outer.wrap(fmt.Errorf("%w: %w", io.EOF, inner.wrap(cause))))
				require.Equal(t, outer.outcome, OutcomeOf(err), "%d around %d around %v", i, j, cause)
				require.Equal(t, outer.outcome == NotExecuted, SafeToRetry(err), "%d around %d around %v", i, j, cause)
			}
		}
	}
}

func TestJoinedErrorsWithDifferentOutcomesAreUnknown(t *testing.T) {
	refused := &Error{Outcome: NotExecuted, Err: ErrCircuitOpen}
	require.Equal(t, Unknown, OutcomeOf(errors.Join(refused, severalFailed{io.EOF, false})))
	require.Equal(t, NotExecuted, OutcomeOf(errors.Join(refused, io.EOF, refused)))
}

func TestSplitCommandEndsItsPipelineIfAnyPartMayStillRun(t *testing.T) {
	refused, lost := &Error{Outcome: NotExecuted, Err: ErrCircuitOpen}, &Error{Outcome: Unknown, Err: io.EOF}
	for parts, want := range map[[2]error]bool{{refused, lost}: true, {lost, refused}: true, {refused, serverError("OOM no")}: false} {
		cmd := redis.NewStatusCmd(t.Context(), "mset", "a", 1, "b", 2)
		cmd.SetErr(severalFailed{error: errors.Join(parts[:]...)})
		require.Equal(t, want, endsPipeline(cmd), parts)
	}
}
