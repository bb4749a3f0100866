package loader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNamedTimeZoneCountsAsAPointer(t *testing.T) {
	day := time.Unix(1e9, 0).In(time.FixedZone("from a request", 3600))
	require.True(t, CloneStrings(&day))
}
