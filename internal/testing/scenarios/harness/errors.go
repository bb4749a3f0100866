//go:build integration

package harness

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/routing"
)

// RequireOutcome checks that err wraps the given cause and has the wanted Outcome.
func RequireOutcome(t *testing.T, err, cause error, want routing.Outcome) {
	t.Helper()
	require.ErrorIs(t, err, cause)
	var failed *slotmesh.Error
	require.ErrorAs(t, err, &failed)
	require.Equal(t, want, failed.Outcome, "%v", err)
}

// RequireUnknown checks that err reports a command that was sent once and may have run.
func RequireUnknown(t *testing.T, err error) {
	t.Helper()
	var failed *slotmesh.Error
	require.ErrorAs(t, err, &failed)
	require.Equal(t, routing.Unknown, failed.Outcome, "%v", err)
	require.Equal(t, 1, failed.Attempts)
	require.False(t, slotmesh.SafeToRetry(err))
}
