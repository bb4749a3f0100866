//go:build integration

package stateful_test

import (
	"testing"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
