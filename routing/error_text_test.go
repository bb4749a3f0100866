package routing

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestErrorDoesNotRepeatItsNode(t *testing.T) {
	waits := account{
		{what: forDownNode, addr: "a:1", took: 2 * time.Second},
		{what: forConnection, addr: "a:1", took: time.Second},
	}
	const rest = " (waited 2s for a:1, which was down; 1s for a connection to the same node), not executed: circuit open"
	err := &Error{Op: "get", Slot: AnySlot, Addr: "a:1", Outcome: NotExecuted, Err: ErrCircuitOpen, waited: &waits}
	require.EqualError(t, err, "get"+rest)
	err.Addr = "b:2"
	require.EqualError(t, err, "get at b:2"+rest)
}

func TestLogHasALineForEachOutcomeOfFailedCalls(t *testing.T) {
	var log strings.Builder
	trace := LogTrace(slog.New(slog.NewTextHandler(&log, nil)))
	defer trace.flush()
	for _, outcome := range []Outcome{NotExecuted, Unknown} {
		trace.Failed(Slow{Op: "incr", Ops: 1, Addr: "a:1", Err: &Error{Outcome: outcome, Err: context.DeadlineExceeded}})
	}
	require.Regexp(t, `call failed.* outcome="not executed" .*\n.*call failed.* outcome=unknown `, log.String())
}
