package failures_test

import (
	"runtime/debug"
	"testing"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // collect less often: tests with a thousand callers have a small heap, but many stacks to scan
	harness.Main(m)
}
