package topology

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/slotmap"
)

func TestRulesOfEachDeployment(t *testing.T) {
	c := newCluster(2)
	ofCluster, err := new(Tracker).parseSlots(c.slots(c.all()), c.addrs[0])
	require.NoError(t, err)
	ofServer, err := oneShard(c.addrs[0])
	require.NoError(t, err)
	supplied := config.Deployment{Load: func(context.Context) (*slotmap.Map, error) { return ofServer, nil }, AllowStandalone: true}
	either := config.Deployment{Standalone: true, AllowStandalone: true, NoStandaloneWait: true}

	for _, tc := range []struct {
		name        string
		deployment  config.Deployment
		slots       *slotmap.Map
		want        Rules
		checksNodes bool
	}{
		{"cluster", config.Deployment{}, nil, Rules{Slots: true}, true},
		{"unchecked cluster", config.Deployment{SkipClusterCheck: true}, ofCluster, Rules{Slots: true}, false},
		{"supplied slot map", supplied, ofServer, Rules{Slots: true}, false},
		{"Sentinel", config.Deployment{MasterName: "main"}, nil, Rules{KnownByRunID: true, ReplicasHaveAllKeys: true, DemotesFromOutside: true}, false},
		{"plain", config.Deployment{Standalone: true}, nil, Rules{KnownByRunID: true, MovingAddress: true, FixedMap: true}, false},
		{"plain in place of a cluster", config.Deployment{AllowStandalone: true}, ofServer, Rules{Slots: true, KnownByRunID: true, MovingAddress: true}, true},
		{"either, at first", either, nil, Rules{Undecided: true, NeverWaits: true}, true},
		{"either, at a cluster", either, ofCluster, Rules{Slots: true}, true},
		{"either, at a plain server", either, ofServer, Rules{KnownByRunID: true, MovingAddress: true, NeverWaits: true}, true},
	} {
		source := newSource(&Tracker{opts: Options{Deployment: tc.deployment}})
		require.Equal(t, tc.want, source.rules(tc.slots), tc.name)
		require.Equal(t, tc.checksNodes, source.admission().CheckNode != nil, tc.name)
	}
}
