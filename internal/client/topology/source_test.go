package topology

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

func TestRulesOfEachDeployment(t *testing.T) {
	c := newCluster(2)
	ofCluster, err := new(Tracker).parseSlots(c.slots(c.all()), c.addrs[0])
	require.NoError(t, err)
	ofServer, err := oneShard(c.addrs[0])
	require.NoError(t, err)
	supplied := Deployment{Load: func(context.Context) (*slotmap.Map, error) { return ofServer, nil }, AllowStandalone: true}
	either := Deployment{Standalone: true, AllowStandalone: true, NoStandaloneWait: true}

	for _, tc := range []struct {
		name        string
		deployment  Deployment
		slots       *slotmap.Map
		want        Rules
		checksNodes bool
	}{
		{"cluster", Deployment{}, nil, Rules{Slots: true}, true},
		{"unchecked cluster", Deployment{SkipClusterCheck: true}, ofCluster, Rules{Slots: true}, false},
		{"supplied slot map", supplied, ofServer, Rules{Slots: true}, false},
		{"Sentinel", Deployment{MasterName: "main"}, nil, Rules{KnownByRunID: true, ReplicasHaveAllKeys: true, DemotesFromOutside: true}, false},
		{"plain", Deployment{Standalone: true}, nil, Rules{KnownByRunID: true, MovingAddress: true, FixedMap: true}, false},
		{"plain in place of a cluster", Deployment{AllowStandalone: true}, ofServer, Rules{Slots: true, KnownByRunID: true, MovingAddress: true}, true},
		{"either, at first", either, nil, Rules{Undecided: true, NeverWaits: true}, true},
		{"either, at a cluster", either, ofCluster, Rules{Slots: true}, true},
		{"either, at a plain server", either, ofServer, Rules{KnownByRunID: true, MovingAddress: true, NeverWaits: true}, true},
	} {
		source := newSource(&Tracker{opts: Options{Deployment: tc.deployment}})
		require.Equal(t, tc.want, source.rules(tc.slots), tc.name)
		require.Equal(t, tc.checksNodes, source.admission().CheckNode != nil, tc.name)
	}
}
