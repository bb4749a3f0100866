package slotmesh

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/routing"
)

func TestDefaultPolicyIsThatOfAClient(t *testing.T) {
	retry, err := Retry{}.withDefaults()
	require.NoError(t, err)
	require.Equal(t, retry.policy(), routing.DefaultPolicy())
}
