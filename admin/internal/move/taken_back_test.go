package move

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/slotmap"
)

var slotSeven = []slotmap.Range{{First: 7, Last: 7}}

func nodeOf(id, masterID string) *survey.Node {
	n := &survey.Node{Entry: &survey.Entry{ID: id}, View: survey.View{}, Info: survey.Info{"run_id": "first"}}
	if follow(n, masterID); masterID == "" {
		n.Flags = []string{"master"}
	}
	return n
}

func follow(n *survey.Node, masterID string) { n.MasterID, n.Flags = masterID, []string{"slave"} }

func TestSlotIsTakenBackOnlyFromAProcessThatHasOwnedIt(t *testing.T) {
	type state struct {
		*delivery
		source, target, replica *survey.Node // after the failover; the source owns the slot
	}
	completed := []survey.Job{{ID: "job", To: "target", Slots: slotSeven, Completed: true}}
	tell := func(s state) { s.handedTo[7] = processOf(s.target) }
	for name, c := range map[string]struct {
		change func(state)
		lost   bool
	}{
		"not handed over":        {func(state) {}, false},
		"handed over":            {tell, true},
		"empty when counted":     {func(s state) { tell(s); s.keys[0] = 0 }, true},
		"without an owner":       {func(s state) { tell(s); s.source.Slots = nil }, true},
		"after the arrival":      {func(s state) { s.arrived = true }, true},
		"atomic migration":       {func(s state) { s.target.Jobs = completed }, true},
		"an earlier migration":   {func(s state) { s.target.Jobs, s.to.Jobs = completed, completed }, false},
		"command has not run":    {func(s state) { tell(s); s.target.Importing = map[uint16]string{7: "source"} }, false},
		"target still claims":    {func(s state) { tell(s); s.target.Slots, s.source.Epoch = slotSeven, 1 }, false},
		"target has restarted":   {func(s state) { tell(s); s.target.Info["run_id"] = "second" }, false},
		"its only slot":          {func(s state) { tell(s); follow(s.target, "source") }, true},
		"target is failing over": {func(s state) { tell(s); follow(s.target, "replica") }, false},
		"target was replaced":    {func(s state) { tell(s); follow(s.target, "source"); *s.replica = *nodeOf("replica", "") }, false},
		"successor owns it": {func(s state) {
			tell(s)
			*s.replica = *nodeOf("replica", "")
			s.replica.Slots, s.source.Slots = slotSeven, nil
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := &delivery{
				slots: []uint16{7}, keys: []int64{3}, sent: []int64{3},
				shard: survey.Shard{"target", "replica"}, to: nodeOf("target", ""), handedTo: map[uint16]process{},
			}
			s := state{d, nodeOf("source", ""), nodeOf("target", ""), nodeOf("replica", "target")}
			s.source.Slots = slotSeven
			c.change(s)
			a, cluster := audit{deliveries: []*delivery{d}}, survey.NewCluster([]*survey.Node{s.source, s.target, s.replica})
			if c.lost {
				require.ErrorIs(t, a.takenBack(cluster), ErrDataAtRisk)
			}
			require.NoError(t, a.takenBack(cluster), "a loss is reported once")
		})
	}
}

func TestErrorsOfAModuleExcuseNoMissingKey(t *testing.T) {
	before, after := nodeOf("target", ""), nodeOf("target", "")
	after.Info["unexpected_error_replies"], after.Info["cmdstat_bf.insert"] = "1", "failed_calls=1"
	d := &delivery{slots: []uint16{7}, keys: []int64{10}, from: before, to: before}
	warnings, err := judge([]count{{delivery: d, master: after, source: after}})
	require.NoError(t, err)
	require.Len(t, warnings, 1)
	_, err = judge([]count{{delivery: d, master: after, source: after, missing: 1}})
	require.ErrorContains(t, err, "9 of 10 keys are there")
}

func TestSourceThatHidesItsMasterWasReplacedUnlessItFollowsTheTarget(t *testing.T) {
	pool := &link.Pool{Timeout: time.Second, Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("no answer") }}
	source := nodeOf("source", "")
	source.Peer = pool.Peer("127.0.0.1:7000", "source")
	source.View["target"] = &survey.Entry{IP: "127.0.0.1", Port: 7001}
	d := &delivery{from: source, shard: survey.Shard{"unknown to the source", "target"}}
	for master, drained := range map[[2]string]bool{{"127.0.0.1", "7001"}: true, {"127.0.0.1", "7002"}: false, {"127.0.0.2", "7001"}: false} {
		replaced, inherited := d.sourceFailover(t.Context(), survey.Info{"master_host": master[0], "master_port": master[1]})
		require.Equal(t, []bool{!drained, drained}, []bool{replaced, inherited}, master)
	}
}
