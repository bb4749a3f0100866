package topology

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/config"
)

// A fakeServer has fixed replies to CLUSTER SLOTS and CLUSTER NODES.
type fakeServer struct {
	master  string // ID of the only node in its slot map; "" for an empty map
	nodes   string
	err     error
	queries int
}

func (s *fakeServer) ask(_ context.Context, cmd redis.Cmder) error {
	s.queries++
	if list, ok := cmd.(*redis.StringCmd); ok {
		list.SetVal(s.nodes)
	} else if s.master != "" {
		cmd.(*redis.SliceCmd).SetVal([]any{[]any{int64(0), int64(16383), []any{"10.0.0.9", int64(7000), s.master}}})
	}
	return s.err
}

func TestCheckNode(t *testing.T) {
	known := id("10.0.0.1:7000")
	for name, tc := range map[string]struct {
		id      string
		server  fakeServer
		want    error
		queries int
	}{
		"known ID":                         {id: known},
		"new node without slots":           {id: "new", server: fakeServer{master: known}, queries: 1},
		"unlisted replica that took over":  {id: "new", server: fakeServer{master: "new", nodes: "new myself\n" + known + " fail\n"}, queries: 2},
		"no ID, but a known node in a map": {server: fakeServer{master: known}, queries: 1},
		"other cluster":                    {id: "new", server: fakeServer{master: "new", nodes: "new myself\n"}, want: ErrForeignNode, queries: 2},
		"node without a cluster":           {id: "new", server: fakeServer{nodes: "new myself\n"}, want: ErrForeignNode, queries: 2},
		"standalone server":                {server: fakeServer{err: errReply("ERR This instance has cluster support disabled")}, want: ErrForeignNode, queries: 1},
		"loading":                          {server: fakeServer{err: errReply("LOADING")}, want: errReply("LOADING"), queries: 1},
		"broken connection":                {server: fakeServer{err: io.EOF}, want: io.EOF, queries: 1},
		"no permission for any query":      {server: fakeServer{err: errReply("NOPERM")}, queries: 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(t *testing.T, _ *cluster, tracker *Tracker) {
				require.ErrorIs(t, tracker.Admission().CheckNode(t.Context(), "10.0.0.9:7000", tc.id, tc.server.ask), tc.want)
				require.Equal(t, tc.queries, tc.server.queries)
			})
		})
	}
}

func TestManyConnectionsWithoutNodeIDShareOneQuery(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, c *cluster, tracker *Tracker) {
		server := fakeServer{master: id(c.addrs[0])}
		for range 100 {
			require.NoError(t, tracker.Admission().CheckNode(t.Context(), c.addrs[0], "", server.ask))
		}
		require.Equal(t, 1, server.queries)
		time.Sleep(checkLasts) // does not really wait: the test runs in virtual time
		server.master = "other"
		require.ErrorIs(t, tracker.Admission().CheckNode(t.Context(), c.addrs[0], "", server.ask), ErrForeignNode)
	})
}

func TestForeignMapOnAnOpenConnectionIsRejected(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, c *cluster, tracker *Tracker) {
		for _, addr := range c.addrs {
			c.answers[addr] = func(cmd redis.Cmder) error { return (&fakeServer{master: "other"}).ask(t.Context(), cmd) }
		}
		require.ErrorIs(t, tracker.Refresh(t.Context()), ErrForeignNode)
		require.Equal(t, c.addrs[0], tracker.Load().Master(0))
	})
}

func TestPortZeroOfSomeNodesMeansNoAddress(t *testing.T) {
	slots, err := new(Tracker).parseSlots([]any{
		[]any{int64(0), int64(0), []any{"a.test", int64(0)}},
		[]any{int64(1), int64(1), []any{"b.test", int64(7001)}},
	}, "b.test:7001")
	require.NoError(t, err)
	require.Empty(t, slots.Master(0))
}

func TestOnlyNodeOfTheOnlySeedMayComeBackWithANewID(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes      int
		deployment config.Deployment
		accepted   bool
	}{
		"one node":        {nodes: 1, accepted: true},
		"two nodes":       {nodes: 2},
		"two seeds":       {nodes: 1, deployment: config.Deployment{Seeds: []string{"10.0.0.8:7000"}}},
		"NewClusterAfter": {nodes: 1, deployment: config.Deployment{NewClusterAfter: time.Minute}},
		"AllowStandalone": {nodes: 1, deployment: config.Deployment{NewClusterAfter: -1, AllowStandalone: true}, accepted: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(tc.nodes)
			opts := c.options()
			opts.Deployment = tc.deployment
			opts.Seeds = append(opts.Seeds, c.addrs[0])
			c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
				restarted := &fakeServer{master: id("new")}
				err := tracker.Admission().CheckNode(t.Context(), c.addrs[0], restarted.master, restarted.ask)
				require.Equal(t, tc.accepted, err == nil, "%s: %v", name, err)
			})
		})
	}
}
