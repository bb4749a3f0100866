package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

func TestReadsAvoidNodeForSomeTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(Endpoint{}, Options{Pool: PoolOptions{Dial: refuseDial}})
		defer n.Pool.Close()
		require.True(t, n.TakesReads())
		n.AvoidReads(time.Second)
		require.False(t, n.TakesReads())
		time.Sleep(time.Second)
		require.True(t, n.TakesReads())
		n.Pool.monitor.setHealth(Suspect, nil)
		require.False(t, n.TakesReads())
	})
}

func TestBreakerOpensAfterFailuresInARow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes []BreakerState
		fake, _ := newFakeNode(t, PoolOptions{})
		fake.setDial(refuseDial)
		n := New(Endpoint{}, Options{
			Pool: PoolOptions{Dial: fake.dialFake}, BreakerFailures: 3,
			OnBreakerChange: func(_, to BreakerState) { changes = append(changes, to) },
		})
		defer n.Pool.Close()
		for range 3 {
			require.Equal(t, BreakerClosed, n.BreakerState())
			_, err := getShared(t.Context(), n.Pool)
			require.Error(t, err)
		}
		require.Equal(t, BreakerOpen, n.BreakerState())
		require.False(t, n.IsUp())
		fake.setDial(nil)
		fake.setServe((*conntest.Peer).Echo)
		time.Sleep(time.Second)
		require.True(t, n.IsUp(), "a probe was answered")
		require.Equal(t, BreakerClosed, changes[len(changes)-1])
	})
}

func TestReplicaConnectionsBeginWithReadOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, _ := newFakeNode(t, PoolOptions{})
		requests := make(chan []string, 1)
		fake.setServe(func(p *conntest.Peer) {
			requests <- p.ReadRequest()
			p.Reply("+OK\r\n")
			p.Echo()
		})
		n := New(Endpoint{Replica: true}, Options{Pool: PoolOptions{Dial: fake.dialFake}})
		defer n.Pool.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := getShared(ctx, n.Pool)
		require.NoError(t, err)
		require.Equal(t, []string{"READONLY"}, <-requests)
	})
}
