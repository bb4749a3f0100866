package survey

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The node has no connection, so any command would fail.
func TestServerThatCouldCrashIsNotAskedForItsPorts(t *testing.T) {
	ports, err := (&Node{Info: Info{"redis_version": "7.2.3"}}).Ports(t.Context())
	require.NoError(t, err)
	require.Empty(t, ports)
}
