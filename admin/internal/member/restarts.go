package member

import (
	"fmt"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// OtherCauses precedes the advice about keys that are missing after a restart. No count can tell a loss from these causes.
const OtherCauses = "the missing keys may have expired or been deleted by clients; if not, they are lost"

// DescribeRestart says how the master `now` has come to take the place of the process `before`.
func DescribeRestart(before, now *survey.Node) string {
	if before.ID == now.ID {
		return fmt.Sprintf("%v has restarted", now)
	}
	return fmt.Sprintf("%v has replaced %v", now, before)
}

// CheckCounts stops an operation that finds fewer keys after a restart than before it. `event` describes the restart.
func CheckCounts(event string, before, now int64) error {
	if now >= before {
		return nil
	}
	return retry.Finalf("%w: %s, and %d of %d keys are there: %s: check the data before you run the operation again",
		ErrDataAtRisk, event, now, before, OtherCauses)
}
