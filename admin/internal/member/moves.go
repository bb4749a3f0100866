package member

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// quietTime is how long a master must move nothing before a move counts as ended. Open slots do not tell: an interrupted
// move leaves them behind, and a running one has none between two slots.
const quietTime = time.Second

// AwaitMove waits while any tool moves slots to or from the master, because a failover during a handover can delete the
// keys of these slots. It reports whether the move was still running when the patience ended. `note` receives the reason of a wait.
//
// It leaves half of the time of ctx for the failover. Errors are left to the failover too, which asks the master again.
func AwaitMove(ctx context.Context, master *survey.Node, patience time.Duration, note func(string)) (running bool) {
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	before, err := withMoves(ctx, master)
	if err != nil {
		return false
	}
	for sleep.For(ctx, quietTime) == nil {
		now, err := withMoves(ctx, master)
		if timeout, ok := errors.AsType[net.Error](err); running && (ctx.Err() != nil || (ok && timeout.Timeout())) {
			continue // a large key can block the master
		} else if err != nil {
			return false
		}
		if !hasMoved(before, now) {
			return false
		}
		if !running {
			note(fmt.Sprintf("slots are moving at %v: waiting up to %v for the end of that move", master, patience.Round(time.Second)))
		}
		retry.Waiting(ctx, fmt.Errorf("slots are moving at %v", master))
		before, running = now, true
	}
	return running
}

// withMoves returns the state of n that hasMoved compares.
func withMoves(ctx context.Context, n *survey.Node) (*survey.Node, error) {
	now, err := n.Again(ctx)
	if err != nil {
		return nil, err
	}
	return now.WithCounters(ctx)
}

// hasMoved reports whether a master has sent or received keys or slots between two of its states. The number of SETSLOT
// commands would not do, because redis-cli sends one to all masters.
func hasMoved(before, now *survey.Node) bool {
	sameSlots := slices.Equal(before.Slots, now.Slots) && maps.Equal(before.Migrating, now.Migrating) && maps.Equal(before.Importing, now.Importing)
	return now.Busy() || !sameSlots || now.Info.Migrations() != before.Info.Migrations()
}
