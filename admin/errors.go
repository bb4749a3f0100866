package admin

import (
	"fmt"

	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// Errors that a caller can test for with errors.Is. The text of the returned error also names the affected nodes,
// slots or keys, and says what to do.
var (
	// ErrBusy means that another plan is running on the cluster, in this process or in another.
	ErrBusy = survey.ErrBusy

	// ErrUnknownNode means that no node has the given address or ID. RemoveNode returns this error only if all the
	// given nodes are unknown.
	ErrUnknownNode = survey.ErrUnknownNode

	// ErrNotEmpty means that a new node has keys or belongs to a cluster, or that the target of Restore has keys.
	ErrNotEmpty = member.ErrNotEmpty

	// ErrKeyTooLarge means that a key is too large to move safely. The move could block the source and target masters
	// long enough to trigger a failover, or the target would not accept a value of this size.
	ErrKeyTooLarge = move.ErrKeyTooLarge

	// ErrNoMemory means that a node would come too close to its maxmemory.
	ErrNoMemory = move.ErrNoMemory

	// ErrConflict means that two masters have different values for one key. See MoveOptions.SetAsideConflicts.
	ErrConflict = move.ErrConflict

	// ErrMayBeBack means that a plan has done all its work, but that a failure during a move may have brought back keys that
	// clients had deleted.
	ErrMayBeBack = move.ErrMayBeBack

	// ErrDataAtRisk means that an operation was refused because it could lose keys, leave some behind or expose them, or
	// that it has stopped because keys are missing, as after the restart of a node.
	ErrDataAtRisk = move.ErrDataAtRisk
)

// failed adds the name of the operation to an error. It returns nil if err is nil.
func failed(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("admin: %s: %w", operation, err)
}
