//go:build integration

package refnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

func withPair(t *testing.T, test func(t *testing.T, m, r *Node, link *transport.Gate, master, replica *rawConn)) {
	synctest.Test(t, func(t *testing.T) {
		m, r, link, network := pair(t)
		master, replica := server{network, m.Addr()}.dial(t), server{network, r.Addr()}.dial(t)
		require.Equal(t, "+OK\r\n", replica.do("READONLY"))
		test(t, m, r, link, master, replica)
	})
}

// The master holds its own lock while it waits for the replica's lock. When the replica is promoted, the master must
// stop waiting. Otherwise the two nodes could deadlock, each waiting for the other's lock.
func TestMasterDoesNotWaitForPromotedReplica(t *testing.T) {
	withPair(t, func(t *testing.T, m, r *Node, link *transport.Gate, master, _ *rawConn) {
		require.True(t, r.acquire())
		master.send("SET", "k", "v")
		synctest.Wait() // now the master holds its lock and waits for the lock of the replica
		r.promote()
		synctest.Wait()
		require.True(t, m.acquireUnlessPaused(nil))
		m.receive(r.announcement())
		m.release()
		require.Equal(t, "+OK\r\n", master.receive())
		r.release()
		require.NoError(t, r.Attach(m, link))
	})
}

func TestAttachNeedsTheReplicasAgreement(t *testing.T) {
	withPair(t, func(t *testing.T, m, r *Node, link *transport.Gate, master, _ *rawConn) {
		require.Equal(t, "+OK\r\n", master.do("SET", "k", "v"))
		require.NoError(t, r.TakeOver())
		require.ErrorIs(t, m.Attach(r, link), ErrNotReplica)
		require.True(t, r.keys.has("k"), "it is a master now, and keeps what it has")
		require.ErrorIs(t, r.Attach(m, link), ErrNotReplica, "it has not heard")
	})
}

func TestCloseDoesNotWaitForBusyReplica(t *testing.T) {
	withPair(t, func(t *testing.T, m, _ *Node, _ *transport.Gate, master, replica *rawConn) {
		replica.send("DEBUG", "SLEEP", "1000")
		synctest.Wait()
		master.send("SET", "k", "v")
		synctest.Wait()
		start := time.Now()
		require.NoError(t, m.Close())
		require.Equal(t, time.Duration(0), time.Since(start))
		require.Empty(t, master.receive(), "the replica does not have it")
	})
}

// The master extends the TTL of a key while the link to the replica is cut. The key therefore expires on the replica,
// but not on the master.
func TestReplicaRestoresKeyThatExpiredTooEarly(t *testing.T) {
	withPair(t, func(t *testing.T, m, _ *Node, link *transport.Gate, master, replica *rawConn) {
		require.Equal(t, "+OK\r\n", master.do("SET", "k", "v", "EX", "10"))
		require.Equal(t, "+OK\r\n", master.do("SET", "gone", "v", "EX", "10"))
		link.Shut()
		require.Equal(t, ":1\r\n", master.do("EXPIRE", "k", "100"))
		time.Sleep(20 * time.Second)
		require.Equal(t, "$-1\r\n", replica.do("GET", "k"))
		link.Open()
		require.NoError(t, m.UpdateReplicas())
		require.Equal(t, bulk("v"), replica.do("GET", "k"))
		require.Equal(t, ":80\r\n", replica.do("TTL", "k"))
		require.Equal(t, ":1\r\n", replica.do("DBSIZE"))
	})
}

func TestReplicaOffsetFollowsMaster(t *testing.T) {
	withPair(t, func(t *testing.T, m, r *Node, link *transport.Gate, master, _ *rawConn) {
		require.Equal(t, "+OK\r\n", master.do("SET", "k", "v"))
		require.Equal(t, m.offset, r.offset)
		link.Shut()
		require.Equal(t, "+OK\r\n", master.do("SET", "k", "w"))
		require.Less(t, r.offset, m.offset)
	})
}

// When a key expires, the master has a DEL to replicate. It must send this DEL before WAIT counts the replicas that
// are up to date. Otherwise WAIT would block.
func TestWaitDoesNotBlockAfterExpiry(t *testing.T) {
	withPair(t, func(t *testing.T, _, _ *Node, _ *transport.Gate, master, _ *rawConn) {
		require.Equal(t, "+OK\r\n", master.do("SET", "k", "v", "PX", "100"))
		time.Sleep(time.Second)
		start := time.Now()
		require.Equal(t, ":1\r\n", master.do("WAIT", "1", "60000"))
		require.Equal(t, time.Duration(0), time.Since(start))
	})
}

// The client is killed while its command waits for the lock of the node.
func TestKilledClientDoesNotRunItsCommand(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		victim := s.dial(t)
		id := victim.do("CLIENT", "ID")
		killer := s.dial(t)
		killer.do("PING") // wait until the node has registered `killer` as its second session
		require.True(t, n.acquire())
		victim.send("SET", "k", "v")
		synctest.Wait()
		victimSession := n.sessions.all()[0]
		require.Equal(t, id, ":"+string(rune('0'+victimSession.id))+"\r\n")
		(&request{node: n, session: n.sessions.all()[1]}).kill(victimSession)
		n.release()
		synctest.Wait()
		require.Equal(t, ":0\r\n", killer.do("EXISTS", "k"))
	})
}
