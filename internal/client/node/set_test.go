package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// newTestSet returns a Set whose nodes reply to each request with its last argument.
func newTestSet(t *testing.T) *Set {
	fake, _ := newFakeNode(t, PoolOptions{})
	s := NewSet(func(at Endpoint) *Node { return New(at, Options{Pool: PoolOptions{Dial: fake.dialFake}}) })
	t.Cleanup(s.Close)
	return s
}

// serve calls s.Update as if a new slot map contained exactly the nodes at addrs.
func serve(s *Set, addrs ...string) bool {
	listed := make(map[string]bool)
	for _, addr := range addrs {
		listed[addr] = true
	}
	return s.Update(listed, func(serving func(Endpoint) *Node) {
		for _, addr := range addrs {
			serving(Endpoint{Addr: addr})
		}
	})
}

func TestSetKeepsNodesOfSlotMapAndRedirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSet(t)
		require.True(t, serve(s, "a", "b"))
		a, b, c := s.Master("a"), s.Master("b"), s.Follow("c")
		require.Same(t, a, s.Master("a"))
		require.True(t, a.Served())
		require.False(t, c.Served(), "no slot map has named it")

		require.True(t, serve(s, "a"))
		s.Sweep()
		require.ElementsMatch(t, []*Node{a, c}, s.All())
		require.NotSame(t, b, s.Master("b"), "it was removed, and is made again")
		time.Sleep(keepUnlisted + 1)
		s.Sweep()
		require.Equal(t, []*Node{a}, s.All())
	})
}

// A removed node closes its connections after the last reply.
func TestRemovedNodeFinishesItsExchanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSet(t)
		c, err := getBorrowed(t.Context(), s.Master("a").Pool)
		require.NoError(t, err)
		s.Sweep()
		require.Empty(t, s.All())
		require.NoError(t, do(t.Context(), c, exchange("a")))
		time.Sleep(maxDrain + 1)
		synctest.Wait()
		require.Error(t, c.Err(), "it was not given back in time")
	})
}

func TestClosedSetMakesNoNodes(t *testing.T) {
	s := newTestSet(t)
	require.NotNil(t, s.Master("a"))
	s.Close()
	require.Nil(t, s.Master("a"))
	require.Nil(t, s.Follow("a"))
	require.False(t, serve(s, "a"))
	require.Empty(t, s.All())
	s.Sweep()
}

// A Set may hold the same address as a master and as a replica. IsUp is true only if both entries are Up.
func TestNodeIsUpInBothRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Probes must fail. Otherwise the suspect node would be up again at once.
		s := NewSet(func(at Endpoint) *Node { return New(at, Options{Pool: PoolOptions{Dial: refuseDial}}) })
		defer s.Close()
		require.True(t, s.IsUp("a"), "nothing is known about it")
		var replica *Node
		s.Update(nil, func(serving func(Endpoint) *Node) { replica = serving(Endpoint{Addr: "a", Replica: true}) })
		replica.Pool.monitor.setHealth(Suspect, nil)
		require.False(t, s.IsUp("a"))
		require.True(t, s.Master("a").IsUp())
	})
}

// Sweep must keep every Node whose address is in the slot map, even if the map lists that address with another role.
// Such Nodes exist because internal queries call Set.Master even for the address of a replica.
func TestSetKeepsAListedNodeThatWasCreatedAfterTheUpdate(t *testing.T) {
	s := newTestSet(t)
	s.Update(map[string]bool{"a": true}, func(serving func(Endpoint) *Node) { serving(Endpoint{Addr: "a", Replica: true}) })
	queried := s.Master("a")
	s.Sweep()
	require.Same(t, queried, s.Master("a"))
}
