//go:build integration

package mixedcluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// The cluster has three masters: two real and one embedded. One real master fails. Its replica needs the votes of both
// remaining masters. So a successful failover proves that the embedded master has voted.
func TestEmbeddedMasterOwnsSlotsAndElectsARealReplica(t *testing.T) {
	t.Parallel()
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
	_, servers, embedded := startMixed(t, realcluster.Config{Masters: 2, Replicas: 1, NodeTimeout: calmTimeout})
	master, other, replica := servers[0], servers[1], servers[2]
	servers[3].ok("config", "set", "cluster-replica-no-failover", "yes")
	embedded.awaitServing()
	master.run(writes, "moves")
	want := master.run(reads, "moves")

	moveSlot(master, embedded, 0)
	other.await("MOVED 0 "+embedded.addr, "get", "")
	if isSameVersion(t) {
		moveSlot(master, embedded, slot)
		require.Equal(t, want, embedded.run(reads, "moves"))
		moveSlot(embedded, master, slot)
	}
	requireExchange(embedded, other)
	requireExchange(other, embedded)

	master.ok("set", "b", "last")
	master.awaitReplica()
	replica.await("^last$", "get", "b")
	replica.await("cluster_size:3", "cluster", "info")
	killAndElect(master, replica, other, embedded)
	require.Contains(t, embedded.do("cluster", "info"), "auth-ack_sent")
	require.Equal(t, want, replica.run(reads, "moves"))
}

// requireExchange checks that two things travel over the cluster bus from one node to the other: a published message
// and an announced hostname.
func requireExchange(from, to *node) {
	t := from.t
	sub := to.client.Subscribe(t.Context(), from.id)
	defer func() { _ = sub.Close() }()
	messages := sub.Channel()
	eventually(t, "a message", func() bool { from.do("publish", from.id, "hello"); return len(messages) > 0 })
	require.Equal(t, "hello", (<-messages).Payload)
	from.ok("config", "set", "cluster-announce-hostname", "n"+from.port+".example")
	to.await(",n"+from.port+".example", "cluster", "nodes")
}

func TestReplicasOfBothKindsReplaceAKilledMasterOfTheOtherKind(t *testing.T) {
	t.Parallel()
	requireSameVersion(t)
	c, servers, embedded := startMixed(t, realcluster.Config{NodeTimeout: calmTimeout})
	server, voters := servers[0], servers[1:]
	inFile := server.write("file")
	embedded.ok("cluster", "replicate", server.id)
	embedded.awaitFollowing(server, voters...)
	inStream := server.write("stream")
	server.awaitReplica()
	require.Contains(t, server.do("info", "stats"), "sync_full:1\r")
	killAndElect(server, embedded, voters...)
	inFile(embedded)
	inStream(embedded)

	require.NoError(t, c.Restart(t.Context(), server.addr))
	server.awaitFollowing(embedded, voters...)
	inOwnStream := embedded.write("own")
	embedded.awaitReplica()
	require.Contains(t, server.do("info", "stats"), "unexpected_error_replies:0\r")
	killAndElect(embedded, server, voters...)
	inFile(server)
	inStream(server)
	inOwnStream(server)
}

// A manual failover waits until master and replica have the same replication offset. It works only if embedded and
// real nodes count the replicated bytes in the same way.
func TestManualFailoversInBothDirectionsNeedNoCopy(t *testing.T) {
	t.Parallel()
	requireSameVersion(t)
	_, servers, embedded := startMixed(t, realcluster.Config{Masters: 1, NodeTimeout: 3 * time.Second})
	master, replica := servers[0], embedded
	replica.ok("cluster", "replicate", master.id)
	replica.awaitFollowing(master, master)
	for _, name := range []string{"there", "back"} {
		requireOn := master.write(name)
		var asked time.Time
		start := time.Now()
		eventually(t, "the failover", func() bool {
			if time.Since(asked) > 6*time.Second { // ask again: a node abandons a manual failover after 5 s
				asked = time.Now()
				replica.do("cluster", "failover")
			}
			return !master.isMaster()
		})
		// After the failover, a partial resync must be enough for the old master. But if the failover was slow, the
		// test also accepts a full resync. During a slow failover, the old master may have added bytes to its
		// replication stream.
		stalled := time.Since(start) > 4*time.Second
		master, replica = replica, master
		replica.awaitFollowing(master, master)
		requireOn(master)
		require.True(t, stalled || master.says("sync_partial_ok:1\r", "info", "stats"))
	}
}

// clusterCommands has one command per line. The first word selects the node to send it to: M for the master, R for
// the replica. As arguments, M and R stand for the IDs of these nodes.
const clusterCommands = `M cluster help
M cluster meet localhost 7000
M cluster meet 127.0.0.1 x
M cluster meet 127.0.0.1 1 x
M cluster meet 127.0.0.1 60000
M cluster meet 127.0.0.1 1 2 3
M cluster forget nobody
M cluster forget M
R cluster forget M
M cluster replicate nobody
M cluster replicate M
M cluster replicate R
M cluster failover
R cluster failover gently
R cluster failover force now
M cluster set-config-epoch x
M cluster set-config-epoch -1
M cluster set-config-epoch 7
M cluster count-failure-reports R
M cluster count-failure-reports nobody
M cluster replicas R
M cluster saveconfig
M replconf capa
M replconf colour red
M replconf listening-port x
M replconf rdb-filter-only keys
M replconf capa eof listening-port 1
M shutdown abort
M shutdown save nosave
M set k v
M cluster reset
M cluster reset softly
M cluster reset hard now
R cluster reset hard
R dbsize
R cluster slots
R cluster links
R get k
R cluster set-config-epoch 7
R cluster set-config-epoch 8
R cluster bumpepoch
M cluster forget R
M cluster replicas M`

func TestClusterCommandsReplyAsOnRealServers(t *testing.T) {
	t.Parallel()
	requireSameVersion(t)
	c := realcluster.Start(t, realcluster.Config{Masters: 1, Replicas: 1, NodeTimeout: calmTimeout, MayGoDown: true})
	own := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 1, Elect: true})
	servers, embedded := connect(t, c.Kill, c.Addrs()), connect(t, own.Kill, own.Addrs())
	for line := range strings.Lines(clusterCommands) {
		reply := func(nodes []*node) string {
			command := strings.NewReplacer("M", nodes[0].id, "R", nodes[1].id).Replace(line[1:])
			return nodes[strings.IndexByte("MR", line[0])].do(words(command)...)
		}
		require.Equal(t, reply(servers), reply(embedded), line)
	}
}
