package routing

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/deployment"
)

func TestReadFromHasTheValuesOfPackageDeployment(t *testing.T) {
	same := [readModes]deployment.ReadFrom{
		ReadMaster:    deployment.ReadMaster,
		ReadReplica:   deployment.ReadReplica,
		PreferReplica: deployment.PreferReplica,
		PreferMaster:  deployment.PreferMaster,
		ReadNearest:   deployment.ReadNearest,
		ReadRandom:    deployment.ReadRandom,
		PreferZone:    deployment.PreferZone,
	}
	for from := range readModes {
		require.EqualValues(t, from, same[from], from)
	}
}
